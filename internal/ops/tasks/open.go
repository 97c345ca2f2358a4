package tasks

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// OpenList is the result of [Set.FindOpen].
type OpenList struct {
	Tasks []OpenTask `json:"tasks"`
	More  bool       `json:"more"` // there are more than the limit
	// Behind is the most transactions that a service's database lacks. The list ignores their outcomes.
	Behind int64 `json:"behind"`
	// Held has the services whose reactions wait for their release after a restore.
	Held    []string  `json:"held,omitempty"`
	Unknown []Unknown `json:"unknown,omitempty"`
	// Missed has the reactions with timers or instants that are due, and have no task yet.
	Missed []Missed `json:"missed,omitempty"`
}

// Missed is the oldest due time of a reaction for which no instance has recorded a task.
type Missed struct {
	Service  string    `json:"service"`
	Reaction string    `json:"reaction"`
	Source   string    `json:"source"`
	Due      time.Time `json:"due"`
}

// OpenTask has the position, time and idempotency key of a task's cause.
type OpenTask struct {
	Service       string          `json:"service"`
	Reaction      string          `json:"reaction"`
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
	Time          time.Time       `json:"time"`
	Key           string          `json:"key"`
	Subject       string          `json:"subject,omitempty"`

	task reaction.Task
}

// openSearch finds open tasks: it reads their causes from the log, and their outcomes from the database.
type openSearch struct {
	log    *waltz.Client
	tasks  *Set
	limit  int
	status func(line string)
	out    OpenList
}

// causesPage is the number of transactions that are read and looked up at once.
const causesPage = 1000

// FindOpen returns up to limit tasks that have no outcome yet. It tells status how far the search has come.
func (t *Set) FindOpen(ctx context.Context, c *waltz.Client, limit int, status func(line string)) (OpenList, error) {
	if t.o.Partition >= c.Partitions() {
		return OpenList{}, usage.Errorf("--partition %d: the log has partitions 0 to %d", t.o.Partition, c.Partitions()-1)
	}
	s := &openSearch{log: c, tasks: t, limit: limit, status: status, out: OpenList{Tasks: []OpenTask{}}}
	err := s.run(ctx)
	if err == nil {
		s.out.Held, err = t.Held(ctx)
	}
	s.out.Unknown = t.unknown
	return s.out, err
}

func (s *openSearch) run(ctx context.Context) error {
	found := false
	for _, service := range s.tasks.Services() {
		lanes, err := s.searchService(ctx, service)
		if err != nil {
			return err
		}
		found = found || lanes > 0
	}
	if !found && s.tasks.o.Reaction != "" {
		return fmt.Errorf("no service has the reaction %q: leave out --reaction to see all open tasks", s.tasks.o.Reaction)
	}
	return nil
}

// catchUpMax is how long the search for a subject waits for the database, which always lags under load. The
// wait is short, because the service may be stopped.
const catchUpMax = 3 * time.Second

// searchService searches the lanes of a service that the options select, and returns their number.
func (s *openSearch) searchService(ctx context.Context, service string) (lanes int, _ error) {
	x, err := s.tasks.index(ctx, service)
	if err != nil {
		return 0, err
	}
	var behind int64
	if p := waltz.Partition(s.tasks.o.Partition); p >= 0 && !x.Set().Has(p) {
		return 0, &applier.MisdirectedError{Partition: p, Set: x.Set()}
	}
	waitUntil := time.Now().Add(catchUpMax)
	for _, p := range x.Set() {
		end, err := s.end(ctx, p)
		for err == nil && s.tasks.o.Subject != "" && x.Mark(p) < end && time.Now().Before(waitUntil) {
			if err = retry.Sleep(ctx, catchUpMax/100); err == nil {
				x, err = s.tasks.index(ctx, service)
			}
		}
		if err != nil {
			return 0, err
		}
		behind += int64(max(0, end-x.Mark(p)))
		if x.Mark(p) == waltz.None || s.tasks.o.Partition >= 0 && int(p) != s.tasks.o.Partition {
			continue
		}
		all, err := x.Lanes(ctx, p)
		if err != nil {
			return 0, err
		}
		for _, l := range all {
			wanted := s.tasks.o.Reaction == "" || l.Reaction == s.tasks.o.Reaction
			if !wanted || l.Reaction == reaction.StableMarker || s.tasks.ServiceOf(l) != service {
				continue
			}
			lanes++
			if err := s.searchLane(ctx, x, l, end); err != nil {
				return 0, err
			}
		}
	}
	s.out.Behind = max(s.out.Behind, behind)
	return lanes, nil
}

func (s *openSearch) end(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	ctx, cancel := s.tasks.o.Limit(ctx)
	defer cancel()
	return s.log.HighWaterMark(ctx, p)
}

func (s *openSearch) searchLane(ctx context.Context, x *reaction.Index, l reaction.Lane, end waltz.ID) error {
	limited, cancel := s.tasks.o.Limit(ctx)
	claim, err := backlog.CompleteClaim(limited, s.log, x, l)
	expired := waltz.None
	if err == nil {
		expired, err = backlog.Expired(limited, s.log, x, l)
	}
	retired := claim.Subscribed() && s.tasks.o.Reaction == "" && backlog.Releases(limited, x, l.Service).Ignores(l.Reaction)
	cancel()
	if err != nil || retired {
		return err
	}
	if l.Partition == x.Set().First() || s.tasks.o.Partition >= 0 {
		s.findMissed(ctx, x, l, claim.Source)
	}
	first := max(claim.SettledIn(s.log.LogID()), expired) + 1
	if id := s.tasks.o.ID; id != waltz.None {
		first = max(first, id)
		end = min(end, id)
	}
	for ; first <= end && !s.out.More; first += causesPage {
		s.status(fmt.Sprintf("searching partition %d for %s: at transaction %d of %d", l.Partition, l.Reaction, first, end))
		if err := s.searchPage(ctx, x, l, l.Causes(&claim), reaction.Range{First: first, Last: min(end, first+causesPage-1)}); err != nil {
			return err
		}
	}
	return nil
}

// findMissed only notes an error, because the list of tasks is right without the result.
func (s *openSearch) findMissed(ctx context.Context, x *reaction.Index, l reaction.Lane, source string) {
	ctx, cancel := s.tasks.o.Limit(ctx)
	defer cancel()
	if source == "" || s.tasks.o.Subject != "" || s.tasks.o.ID != waltz.None || backlog.Releases(ctx, x, l.Service).Ignores(l.Reaction) {
		return
	}
	due, err := backlog.Missed(ctx, s.log, x, l, source, time.Now())
	if err != nil {
		fmt.Fprintf(s.tasks.o.Notes, "reaction %s/%s: %v\n", l.Service, l.Reaction, err)
	} else if due != nil {
		s.out.Missed = append(s.out.Missed, Missed{l.Service, l.Reaction, source, due.At})
	}
}

func (s *openSearch) searchPage(ctx context.Context, x *reaction.Index, l reaction.Lane, causes reaction.Causes, r reaction.Range) error {
	ctx, cancel := s.tasks.o.Limit(ctx)
	defer cancel()
	source, err := s.tasks.sourceOf(ctx, s.log, l)
	if err != nil {
		return err
	}
	subjects := map[waltz.ID]subject{}
	var candidates []reaction.Task
	rows := map[waltz.ID]OpenTask{}
	for cause, err := range s.log.Read(ctx, l.Partition, r.First, r.Last) {
		if err != nil {
			return err
		}
		if causes.Has(&cause) {
			task := reaction.Task{Lane: l, ID: cause.ID, Stamp: cause.Stamp}
			candidates = append(candidates, task)
			subjects[cause.ID] = source.read(&cause)
			rows[cause.ID] = OpenTask{x.Service(), l.Reaction, l.Partition, cause.ID, cause.Time, cause.Key, subjects[cause.ID].text, task}
		}
	}
	open, err := x.Open(ctx, candidates)
	for _, t := range open {
		if !s.tasks.matches(t, subjects[t.ID]) {
			continue
		}
		if len(s.out.Tasks) == s.limit {
			s.out.More = true
			break
		}
		s.out.Tasks = append(s.out.Tasks, rows[t.ID])
	}
	return err
}
