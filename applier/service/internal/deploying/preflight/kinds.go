package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// checkSkippedKinds looks for skipped transactions that a rebuild would dead-letter.
//
// Earlier releases of Waltz may have skipped them, so only the first start after those searches and refuses. So later starts are quick, and no transaction of
// another program can keep the serving release from starting again.
func checkSkippedKinds(ctx context.Context, f *inspection) error {
	search := f.joined.skipped
	if search == nil {
		search = f.newSkippedSearch(ctx)
	}

	if f.planning || !search.version.Record.KindsChecked {
		err := search.run(ctx)
		for _, c := range search.blocking {
			search.report(&c)
		}
		if err != nil {
			return fmt.Errorf("search the log for skipped kinds: %w", err)
		}
	}
	f.Metadata.Checked.KindsChecked = true
	return nil
}

// skippedSearch reads the locks of the transactions that a version has passed.
type skippedSearch struct {
	*inspection
	version  *survey.Version
	kinds    []waltz.Header    // nil: any kind may have been skipped
	reader   *replay.Reader    // only in a plan
	blocking []waltz.Committed // the first one of each kind
}

func (f *inspection) newSkippedSearch(ctx context.Context) *skippedSearch {
	s := &skippedSearch{inspection: f, version: f.own}
	if !f.own.Applied() && f.serving != nil {
		s.version = f.serving
	}
	if kinds, complete := s.version.Record.Skipped(); complete {
		s.kinds = slices.DeleteFunc(append([]waltz.Header{}, kinds...), func(h waltz.Header) bool { return s.Program.Ignored[h] || s.Program.ByHeader[h] != nil })
	}

	if f.planning && !s.done() {
		ends := map[waltz.Partition]waltz.ID{}
		for p, mark := range s.version.Marks {
			ends[waltz.Partition(p)] = mark
		}
		s.reader = f.scan.Join(ends, func(c *waltz.Committed) error { return s.judge(ctx, c) })
	}
	return s
}

func (s *skippedSearch) done() bool { return s.kinds != nil && len(s.blocking) == len(s.kinds) }

func (s *skippedSearch) run(ctx context.Context) error {
	if s.reader != nil && s.found.Err() == nil { // after a refusal, the other readers may not be needed
		defer s.reader.Leave()

		// The search below continues with the other partitions after a trimmed one.
		if err := s.reader.Finish(ctx); !errors.Is(err, waltz.ErrTrimmed) {
			return err
		}
	}

	for p, mark := range s.version.Marks {
		if mark == waltz.None || s.done() {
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
	progress := replay.Progress{Logger: s.Logger.With("partition", p), Doing: "searching the log for skipped kinds with locks", Total: int64(last + 1)}
	for at := waltz.None; at < last && !s.done(); {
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
		progress.Add(int64(batch.HighWaterMark - at))
		at = batch.HighWaterMark
	}
	return nil
}

// judge notes a transaction that would block, unless the transaction is a dead letter already.
func (s *skippedSearch) judge(ctx context.Context, c *waltz.Committed) error {
	known := slices.ContainsFunc(s.blocking, func(other waltz.Committed) bool { return other.Header == c.Header })
	if known || s.kinds != nil && !slices.Contains(s.kinds, c.Header) || !s.decoder.Blocks(c) {
		return nil
	}
	letter, err := s.version.State().NextLetter(ctx, viewstate.Service(s.Name), c.Partition, c.ID)
	if err != nil || letter == c.ID {
		return err
	}
	s.blocking = append(s.blocking, c.Clone())
	return nil
}

func (s *skippedSearch) report(c *waltz.Committed) {
	name := s.decoder.KindName(c.Header)
	ignore := fmt.Sprintf("Ignore(%q)", name)
	named := name != ""
	if !named {
		name = fmt.Sprint(c.Header)
		ignore = fmt.Sprintf("IgnoreHeader(%d)", c.Header)
	}
	text := fmt.Sprintf("the tables have skipped the kind %q, first at %d:%d, and its locks may be those of the service's rows, so a rebuild would not become ready: "+
		"if the kind does not concern the service, such as an earlier import, add service.%s; otherwise declare the kind with Apply, and set Options.Version to %d",
		name, c.Partition, c.ID, ignore, s.nextVersion())
	if !named {
		text += "; if the kind has a name, waltz log kinds --declare NAME lets Ignore match it"
	}
	if s.version.Record.KindsChecked {
		s.found.Add(findings.Warning, findings.Kind, name, text)
	} else {
		s.found.Refuse(findings.Kind, name, errors.New(text))
	}
}
