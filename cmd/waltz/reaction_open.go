package main

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

type openTasksResult struct {
	Tasks []openTaskJSON `json:"tasks"`
	More  bool           `json:"more"` // there are more than the limit
	// Behind is the most transactions that a service's database lacks. The list ignores their outcomes.
	Behind int64 `json:"behind"`
}

// openTaskJSON has the position, time and idempotency key of a task's cause.
type openTaskJSON struct {
	Service       string          `json:"service"`
	Reaction      string          `json:"reaction"`
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
	Time          time.Time       `json:"time"`
	Key           string          `json:"key"`
}

// openSearch finds open tasks: it reads their causes from the log, and their outcomes from the database.
type openSearch struct {
	cmd    *cobra.Command
	log    *waltz.Client
	tasks  *tasks
	limit  int
	status atomic.Pointer[string]
	out    openTasksResult
}

// causesPage is the number of transactions that are read and looked up at once.
const causesPage = 1000

func listOpenTasks(cmd *cobra.Command, c *waltz.Client, t *tasks, limit int) error {
	if t.partition >= c.Partitions() {
		return usagef("--partition %d: the log has partitions 0 to %d", t.partition, c.Partitions()-1)
	}
	s := &openSearch{cmd: cmd, log: c, tasks: t, limit: limit, out: openTasksResult{Tasks: []openTaskJSON{}}}
	if err := s.run(); err != nil {
		return err
	}
	if s.out.Behind > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "the database lacks %d transactions, so the list may be out of date: let an instance catch up, also one with HoldReactions\n", s.out.Behind)
	}
	return s.out.print(cmd)
}

func (s *openSearch) run() error {
	s.status.Store(new("searching"))
	defer progress(s.cmd.Context(), s.cmd.ErrOrStderr(), func() string { return *s.status.Load() })()
	found := false
	for _, service := range slices.Sorted(maps.Keys(s.tasks.logs)) {
		lanes, err := s.searchService(service)
		if err != nil {
			return err
		}
		found = found || lanes > 0
	}
	if !found && s.tasks.reaction != "" {
		return fmt.Errorf("no service has the reaction %q: leave out --reaction to see all open tasks", s.tasks.reaction)
	}
	return nil
}

// searchService searches the lanes of a service that the flags select, and returns their number.
func (s *openSearch) searchService(service string) (lanes int, _ error) {
	ctx := s.cmd.Context()
	db := s.tasks.versions[service][0]
	x, err := reaction.OpenIndex(ctx, sqltable.Standard(db.Pool), db.Dialect, service)
	if err != nil {
		return 0, err
	}
	var behind int64
	if p := waltz.Partition(s.tasks.partition); p >= 0 && !x.Set().Has(p) {
		return 0, &applier.MisdirectedError{Partition: p, Set: x.Set()}
	}
	for _, p := range x.Set() {
		end, err := s.end(p)
		if err != nil {
			return 0, err
		}
		behind += int64(max(0, end-x.Mark(p)))
		if x.Mark(p) == waltz.None || s.tasks.partition >= 0 && int(p) != s.tasks.partition {
			continue
		}
		names, err := x.Names(ctx, p)
		if err != nil {
			return 0, err
		}
		for _, name := range names {
			if name == reaction.StableMarker || s.tasks.reaction != "" && name != s.tasks.reaction {
				continue
			}
			lanes++
			if err := s.searchLane(x, reaction.Lane{Service: service, Reaction: name, Partition: p}, end); err != nil {
				return 0, err
			}
		}
	}
	s.out.Behind = max(s.out.Behind, behind)
	return lanes, nil
}

func (s *openSearch) end(p waltz.Partition) (waltz.ID, error) {
	ctx, cancel := withTimeout(s.cmd)
	defer cancel()
	return s.log.HighWaterMark(ctx, p)
}

func (s *openSearch) searchLane(x *reaction.Index, l reaction.Lane, end waltz.ID) error {
	ctx, cancel := withTimeout(s.cmd)
	claim, err := backlog.CompleteClaim(ctx, s.log, x, l)
	expired := waltz.None
	if err == nil {
		expired, err = backlog.Expired(ctx, s.log, x, l)
	}
	cancel()
	if err != nil {
		return err
	}
	for first := max(claim.SettledIn(s.log.LogID()), expired) + 1; first <= end && !s.out.More; first += causesPage {
		s.status.Store(new(fmt.Sprintf("searching partition %d for %s: at transaction %d of %d", l.Partition, l.Reaction, first, end)))
		if err := s.searchPage(x, l, l.Causes(claim.Header, claim.Source), reaction.Range{First: first, Last: min(end, first+causesPage-1)}); err != nil {
			return err
		}
	}
	return nil
}

func (s *openSearch) searchPage(x *reaction.Index, l reaction.Lane, causes reaction.Causes, r reaction.Range) error {
	ctx, cancel := withTimeout(s.cmd)
	defer cancel()
	var candidates []reaction.Task
	rows := map[waltz.ID]openTaskJSON{}
	for cause, err := range s.log.Read(ctx, l.Partition, r.First, r.Last) {
		if err != nil {
			return err
		}
		if causes.Has(cause.Header, cause.Key) {
			candidates = append(candidates, reaction.Task{Lane: l, ID: cause.ID, Stamp: cause.Stamp})
			rows[cause.ID] = openTaskJSON{l.Service, l.Reaction, l.Partition, cause.ID, cause.Time, cause.Key}
		}
	}
	open, err := x.Open(ctx, candidates)
	for _, t := range open {
		if len(s.out.Tasks) == s.limit {
			s.out.More = true
			break
		}
		s.out.Tasks = append(s.out.Tasks, rows[t.ID])
	}
	return err
}

func (out *openTasksResult) print(cmd *cobra.Command) error {
	f, err := format(cmd)
	if err != nil {
		return err
	}
	if f == "json" {
		return printObject(cmd, *out)
	}
	if len(out.Tasks) == 0 {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "no task is open")
		return err
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SERVICE\tREACTION\tPARTITION\tID\tTIME\tKEY OF THE CAUSE")
	for _, t := range out.Tasks {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\n", t.Service, t.Reaction, t.Partition, t.TransactionID, t.Time.Format(time.RFC3339), oneLine(t.Key))
	}
	if out.More {
		fmt.Fprintln(w, "there are more: raise --limit")
	}
	return w.Flush()
}
