package viewread

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// rereadEvery limits how often reads for decisions load the sink's file again.
const rereadEvery = 250 * time.Millisecond

// skips refuses decisions on a sink that has passed a transaction with locks without a rule. That transaction is below
// the sink's mark, so the log would accept a decision that has not seen it.
type skips struct {
	source Source
	log    applier.Log
	db     *database

	mu      sync.Mutex
	saved   []viewstate.Coverage // of the file as it was last read, if at all
	reread  time.Time
	passed  string // what the sink had passed when it was last found fit
	checked time.Time
}

// check returns an [ErrUnfit] if the sink has skipped a transaction with locks, or if its rules are unknown. The error
// is an [ErrBehind] if the sink can't tell yet.
func (s *skips) check(ctx context.Context, h *head) error {
	if len(s.source.Coverages) == 0 {
		return nil
	}
	s.readFile(h)
	return s.checkRecord(ctx, h)
}

// readFile reads the sink's file again, because it may ignore other kinds by now. It counts only if it has the active
// version's rules.
func (s *skips) readFile(h *head) {
	s.mu.Lock()
	due := s.source.File != nil && time.Since(s.reread) >= rereadEvery
	if due {
		s.reread = time.Now()
	}
	s.mu.Unlock()
	if !due {
		return
	}

	c := s.source.File.SavedCoverage()
	if c == nil || c.Fingerprint != h.fingerprint {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved = []viewstate.Coverage{*c}
}

func (s *skips) checkRecord(ctx context.Context, h *head) error {
	s.mu.Lock()
	files := slices.Concat(s.saved, s.source.Coverages)
	fit, checked := s.passed, s.checked
	s.mu.Unlock()

	i := slices.IndexFunc(files, func(c viewstate.Coverage) bool { return c.Fingerprint == h.fingerprint })
	if i < 0 {
		return refuse(ErrUnfit, "no decision can depend on %s: the gateway's file has other rules than the active version %d: give the gateway that version's file",
			s.source.title(), h.version)
	}

	// The result is trusted only briefly, because a restored database can reach the same counts with other transactions.
	passed := passedAt(h, &files[i])
	if passed == "" || passed == fit && time.Since(checked) < fitFor {
		return nil
	}
	record, err := s.db.skipRecord(ctx, h.version, &files[i])
	if err != nil {
		return err
	}
	if err := s.judge(ctx, h, record); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.passed, s.checked = passed, time.Now()
	return nil
}

// passedAt returns a string that changes whenever the sink may have passed a transaction without a rule. It is "" until then.
func passedAt(h *head, c *viewstate.Coverage) (passed string) {
	for _, m := range h.marks {
		if m == nil {
			continue
		}
		if n := c.Passed(int64(m.HighWaterMark)+1, m.Applied); n != 0 {
			passed += fmt.Sprintln(h.identity, m.Partition, m.Epoch, n)
		}
	}
	return passed
}

func (s *skips) judge(ctx context.Context, h *head, record *viewstate.SkipRecord) error {
	if all := record.Uncovered(func() map[txn.Header]string { return concern.KindNames(ctx, s.log) }); len(all) > 0 {
		return refuse(ErrUnfit, "no decision can depend on %s: it has no rule for the kind %q, and transaction %d:%d of that kind takes locks: "+
			"add a rule and run waltz sink rebuild --replace, or name the kind in source.ignore if its locks protect none of these rows; "+
			"if the event was a mistake, run waltz log void",
			s.source.title(), all[0].Kind, all[0].Partition, all[0].ID)
	}
	if gap := record.Gap(); gap != "" {
		return refuse(ErrBehind, "not all transactions with locks that %s has skipped are known: %s", s.source.title(), gap)
	}

	wentBack := func(p *viewstate.Skips) bool {
		i := int(p.Partition)
		return i >= len(h.marks) || h.marks[i] == nil || p.HighWaterMark < h.marks[i].HighWaterMark
	}
	if len(record.Partitions) == 0 || slices.ContainsFunc(record.Partitions, wentBack) {
		return refuse(ErrBehind, "the tables of %s were replaced during the read: try again", s.source.title())
	}
	return nil
}
