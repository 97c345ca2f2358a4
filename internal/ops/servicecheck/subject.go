package servicecheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// subject reads one partition, in the log and in the database of a version.
type subject struct {
	log       *waltz.Client
	db        viewdb.DB
	version   *servicedb.Version
	partition waltz.Partition
	options   Options

	// load sets these. The first three come from one snapshot.
	mark     *viewstate.StampedMark
	letters  int64             // in any state
	metadata viewstate.Summary // zero if the service has none
	fit      viewfit.Result
	bounds   waltz.Bounds
}

// errWentBack means that the database no longer has the state with which the check began.
var errWentBack = errors.New("the database went back during the check, as after a failover, a restore or a drop")

func (s *subject) load(ctx context.Context) error {
	err := s.snapshot(ctx, func(ctx context.Context, state viewstate.Store) (err error) {
		s.letters, err = state.CountLetters(ctx, s.mark.View, s.partition)
		if err != nil || s.version.Kinds == nil { // it may lack the table of the metadata
			return err
		}
		text, err := state.Metadata(ctx, s.version.Service)
		if err == nil {
			s.metadata, err = viewstate.Summarize(text)
		}
		return err
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.options.Timeout)
	defer cancel()
	s.fit = viewfit.Check(ctx, s.log, []driver.Row{viewfit.Row(s.mark)})[0]
	if s.fit.Verdict == viewfit.Unknown {
		return s.fit.Err
	}
	if s.fit.Verdict.Foreign() {
		return nil
	}
	if s.bounds, err = s.log.Bounds(ctx, s.partition); err != nil || s.bounds.LocalStart == 0 {
		return err
	}
	retention, err := s.log.Retention(ctx)
	s.bounds.First = max(s.bounds.First, retention.Holes.End(s.partition))
	return err
}

// snapshot calls read with one state of the database. The first call sets the mark. Later ones fail if
// their state has not reached it.
func (s *subject) snapshot(ctx context.Context, read func(context.Context, viewstate.Store) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.options.Timeout)
	defer cancel()
	return s.db.Snapshot(ctx, func(state viewstate.Store) error {
		marks, err := state.StampedMarks(ctx, viewstate.Service(s.version.Service))
		if err != nil {
			return err
		}
		if int(s.partition) >= len(marks) || marks[s.partition] == nil {
			return errWentBack
		}
		now := marks[s.partition]
		if s.mark == nil {
			s.mark = now
		}
		dropping := now.Stamp < 0 && s.mark.Stamp >= 0
		if dropping || now.Number != s.mark.Number || now.HighWaterMark < s.mark.HighWaterMark {
			return errWentBack
		}
		return read(ctx, state)
	})
}

// progressEvery is the number of transactions between two lines of progress.
const progressEvery = 1000

// readLog calls do for each transaction within the bounds.
func (s *subject) readLog(ctx context.Context, do func(*waltz.Committed) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := s.options.Timeout
	silence := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("the log has sent nothing for %s", timeout)) })
	defer silence.Stop()
	for c, err := range s.log.Read(ctx, s.partition, s.bounds.First, s.bounds.HighWaterMark) {
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		silence.Stop()
		if c.ID%progressEvery == 0 {
			s.progress(int64(c.ID), int64(s.bounds.HighWaterMark)+1, "transactions read")
		}
		if err := do(&c); err != nil {
			return err
		}
		silence.Reset(timeout)
	}
	return nil
}

func (s *subject) progress(done, total int64, what string) {
	s.options.Progress(fmt.Sprintf("%+q version %d, partition %d: %d of %d %s", s.version.Service, s.version.Version, s.partition, done, total, what))
}
