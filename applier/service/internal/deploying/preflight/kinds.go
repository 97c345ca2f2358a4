package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// checkSkippedKinds looks for skipped transactions that a rebuild in edition 2 would dead-letter.
//
// Only the first start in edition 2 searches and refuses. So later starts are quick, and no transaction of
// another program can keep the serving release from starting again.
func checkSkippedKinds(ctx context.Context, f *inspection) error {
	v := f.own
	if !v.Applied() && f.serving != nil {
		v = f.serving
	}
	strict := f.Rules.RefuseRisks
	if f.planning || strict && !v.Record.KindsChecked {
		search := skippedSearch{inspection: f, version: v, reported: map[waltz.Header]bool{}}
		if err := search.run(ctx); err != nil {
			return fmt.Errorf("search the log for skipped kinds: %w", err)
		}
	}
	f.Metadata.Checked.KindsChecked = strict
	return nil
}

// skippedSearch reads the locks of the transactions that a version has passed.
type skippedSearch struct {
	*inspection
	version  *survey.Version
	kinds    []waltz.Header // nil: any kind may have been skipped
	reported map[waltz.Header]bool
}

func (s *skippedSearch) run(ctx context.Context) error {
	if kinds, complete := s.version.Record.Skipped(); complete {
		s.kinds = slices.DeleteFunc(kinds, func(h waltz.Header) bool { return s.Program.Ignored[h] || s.Program.ByHeader[h] != nil })
		if len(s.kinds) == 0 {
			return nil
		}
	}
	for p, mark := range s.version.Marks {
		if mark == waltz.None {
			continue
		}
		if err := s.searchPartition(ctx, waltz.Partition(p), mark); errors.Is(err, waltz.ErrTrimmed) {
			s.found.Add(findings.Unchecked, findings.Service, s.Name, fmt.Sprintf("the skipped kinds of partition %d: %v", p, err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// searchProgressEvery is the time between two log lines of a search.
const searchProgressEvery = 5 * time.Second

func (s *skippedSearch) searchPartition(ctx context.Context, p waltz.Partition, last waltz.ID) error {
	err := s.soon(ctx, func(ctx context.Context) error {
		end, err := s.Log.HighWaterMark(ctx, p)
		last = min(last, end) // the log may have lost its end, which the applier reports
		return err
	})
	if err != nil {
		return err
	}
	feed, err := s.Log.Subscribe(ctx, waltz.SubscribeOptions{Partition: p, HeadersOnly: true})
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }() // it can't fail
	told := time.Now()
	for at := waltz.None; at < last && (s.kinds == nil || len(s.reported) < len(s.kinds)); {
		var batch waltz.Batch
		err := s.soon(ctx, func(ctx context.Context) (err error) {
			batch, err = feed.Next(ctx, 0)
			return err
		})
		for i := 0; err == nil && i < len(batch.Transactions) && batch.Transactions[i].ID <= last; i++ {
			err = s.judge(ctx, &batch.Transactions[i])
		}
		if err != nil {
			return err
		}
		at = batch.HighWaterMark
		if time.Since(told) > searchProgressEvery {
			told = time.Now()
			s.Logger.Info("searching the log for skipped kinds with locks", "partition", p, "at", at, "of", last)
		}
	}
	return nil
}

// judge reports the kind of a transaction that would block, unless the transaction is a dead letter already.
func (s *skippedSearch) judge(ctx context.Context, c *waltz.Committed) error {
	if s.reported[c.Header] || s.kinds != nil && !slices.Contains(s.kinds, c.Header) || !s.decoder.Blocks(c) {
		return nil
	}
	letter, err := s.version.State().NextLetter(ctx, viewstate.Service(s.Name), c.Partition, c.ID)
	if err != nil || letter == c.ID {
		return err
	}
	s.reported[c.Header] = true
	name := s.decoder.KindName(c.Header)
	ignore := fmt.Sprintf("Ignore(%q)", name)
	if name == "" {
		name = fmt.Sprint(c.Header)
		ignore = fmt.Sprintf("IgnoreHeader(%d)", c.Header)
	}
	text := fmt.Sprintf("the tables have skipped the kind %q, first at %d:%d, and its locks may be those of the service's rows, so a rebuild in edition 2 would not become ready: "+
		"if the kind does not concern the service, such as an earlier import, add service.%s; otherwise declare the kind with Apply, and set Options.Version to %d",
		name, c.Partition, c.ID, ignore, s.nextVersion())
	if s.version.Record.KindsChecked {
		s.found.Add(findings.Warning, findings.Kind, name, text)
	} else {
		s.found.Rule(findings.Kind, name, errors.New(text))
	}
	return nil
}
