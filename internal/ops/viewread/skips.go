package viewread

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/skipped"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// rereadEvery limits how often refused reads load the sink's file again.
const rereadEvery = 250 * time.Millisecond

// skips refuses decisions on a sink that has passed a transaction with locks without a rule. See package skipped.
type skips struct {
	source Source
	log    applier.Log
	db     *database
	life   context.Context // ends when the reader is closed

	turn    chan struct{} // guards the fields below
	search  skipped.Search
	version string // identifies the tables for which search is valid
	reread  time.Time
}

// check returns an [ErrUnfit] if the sink has skipped a transaction with locks, or if its rules are unknown. If ctx
// ends first, the error is an [ErrBehind], and the next call continues the search.
func (s *skips) check(ctx context.Context, h *head) error {
	if len(s.source.Coverages) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		if err := s.checkLocked(ctx, h); err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return refuse(ErrBehind, "the log is still being searched for transactions with locks that %s has skipped: try again", s.source.title())
}

func (s *skips) checkLocked(ctx context.Context, h *head) error {
	if s.life.Err() != nil {
		return ErrClosed
	}
	var losses []waltz.Loss // the search may have passed IDs that mean other transactions now
	if log, is := s.log.(interface{ Unwrap() *waltz.Client }); is {
		losses, _ = log.Unwrap().Losses()
	}
	if version := fmt.Sprintln(h.version, h.fingerprint, h.whole.LogID, len(losses)); version != s.version {
		s.version = version
		s.search.Close()
		s.search = skipped.Search{Log: s.log, Checkpoint: s.checkpoint, IsVoid: s.isVoid, Coverage: s.search.Coverage}
		s.reread = time.Time{}
	}
	if s.search.Coverage.Fingerprint != h.fingerprint && !s.load(h) {
		return refuse(ErrUnfit, "no decision can depend on %s: the gateway's file has other rules than the active version %d: give the gateway that version's file",
			s.source.title(), h.version)
	}
	for _, m := range h.marks {
		if m == nil {
			continue
		}
		if err := s.checkPartition(ctx, h, m); err != nil {
			return err
		}
	}
	return nil
}

// load takes the coverage from a file with the active version's rules, and reports whether there is such a file.
func (s *skips) load(h *head) bool {
	candidates := append([]viewstate.Coverage{s.search.Coverage}, s.source.Coverages...)
	if s.source.File != nil && time.Since(s.reread) >= rereadEvery {
		if saved := s.source.File.SavedCoverage(); saved != nil {
			candidates = slices.Insert(candidates, 0, *saved)
		}
		s.reread = time.Now()
	}
	i := slices.IndexFunc(candidates, func(c viewstate.Coverage) bool { return c.Fingerprint == h.fingerprint })
	if i >= 0 {
		s.search.Coverage = candidates[i]
	}
	return i >= 0
}

func (s *skips) checkPartition(ctx context.Context, h *head, m *viewstate.StampedMark) error {
	found, err := s.search.First(ctx, m)
	if found != nil && s.load(h) { // the file may ignore the kind by now
		found, err = s.search.First(ctx, m)
	}
	if found == nil {
		return err
	}
	return refuse(ErrUnfit, "no decision can depend on %s: it has no rule for the kind %q, and transaction %d:%d of that kind takes locks: "+
		"add a rule and run waltz sink rebuild --replace, or name the kind in source.ignore if its locks protect none of these rows",
		s.source.title(), found.Kind, m.Partition, found.ID)
}

func (s *skips) checkpoint(ctx context.Context, p txn.Partition) (c *viewstate.Checkpoint, err error) {
	err = s.db.read(ctx, func(ctx context.Context, in snapshot, _ *head) (err error) {
		c, err = in.state().Checkpoints(s.source.Name).Load(ctx, p)
		return err
	})
	return c, err
}

func (s *skips) isVoid(ctx context.Context, p txn.Partition, id txn.ID) (isVoid bool, err error) {
	err = s.db.read(ctx, func(ctx context.Context, in snapshot, h *head) (err error) {
		view := viewstate.View{Name: s.source.Name, Version: h.version}
		isVoid, err = in.state().SkippedAsVoid(ctx, view, p, id)
		return err
	})
	return isVoid, err
}

// close waits for a running check, and closes the feeds. life has ended.
func (s *skips) close() {
	s.turn <- struct{}{}
	s.search.Close()
	<-s.turn
}
