package audit

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/waltz"
)

// All audits the log, and compares the view with it. It changes nothing.
func All(ctx context.Context, client *waltz.Client, db view.Database) (*Report, error) {
	var letters view.Letters
	unreadable := db.Look(ctx, func(ctx context.Context, ask view.Querier) (err error) {
		letters, err = view.ReadLetters(ctx, ask)
		return err
	})
	if unreadable != nil && (!errors.Is(unreadable, view.ErrNoView) || errors.Is(unreadable, os.ErrNotExist)) {
		return nil, unreadable
	}
	r, err := auditLog(ctx, client, letters)
	if err != nil {
		return nil, err
	}
	if unreadable != nil {
		r.Missing(unreadable)
		return r, nil
	}
	return r, auditView(ctx, client, db, r)
}

func auditLog(ctx context.Context, client *waltz.Client, letters view.Letters) (*Report, error) {
	settled, err := service.Marks(ctx, client)
	if err != nil {
		return nil, err
	}
	all, err := service.Marks(ctx, client)
	if err != nil {
		return nil, err
	}
	log := logWithout{client, letters.Void}
	return Replay(ctx, log, Span{Settled: settled, End: all}, func(o ledger.Origin) bool { return letters.Discarded[o] })
}

// auditView builds a second view from the log, up to the same high-water marks, and compares
// the two.
func auditView(ctx context.Context, client *waltz.Client, db view.Database, r *Report) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s, err := newScratch(ctx, client, view.StopAtWait(stop))
	if err != nil {
		return fmt.Errorf("open scratch view: %w", err)
	}
	err = serve.While(ctx, func(ctx context.Context) error {
		// Replay most of the log before the comparison begins. The database must keep the
		// compared state until the end, so this time should be short.
		if marks, letters, ok, err := lookAtState(ctx, client, db); err == nil && ok {
			if err := s.upTo(ctx, marks, letters.Void); err != nil {
				return err
			}
		} else if err != nil && !errors.Is(err, view.ErrNoView) {
			return err
		}
		err := db.Look(ctx, func(ctx context.Context, ask view.Querier) error { return s.compare(ctx, client, ask, r) })
		if errors.Is(err, view.ErrNoView) {
			r.Missing(err)
			err = nil
		}
		return err
	}, s.view.Run)
	if cause := context.Cause(ctx); errors.Is(cause, applier.ErrOutdated) {
		err = cause
	}
	return errors.Join(err, s.close())
}

// lookAtState returns the view's high-water marks and letters. ok is true if the marks fit this log.
func lookAtState(ctx context.Context, client *waltz.Client, db view.Database) (marks []view.Mark, letters view.Letters, ok bool, err error) {
	err = db.Look(ctx, func(ctx context.Context, ask view.Querier) error {
		if marks, err = view.ReadMarks(ctx, ask); err != nil {
			return err
		}
		letters, err = view.ReadLetters(ctx, ask)
		return err
	})
	if err != nil {
		return nil, letters, false, err
	}
	log, err := service.Marks(ctx, client)
	return marks, letters, (&Report{}).Marks(marks, client.LogID(), log), err
}

// scratch is a second view, in a temporary folder.
type scratch struct {
	view view.View
	log  *logUpTo
	dir  string
}

func newScratch(ctx context.Context, client *waltz.Client, changed func(applier.PartitionStatus)) (s *scratch, err error) {
	s = &scratch{log: newLogUpTo(applier.FromClient(client))}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()
	if s.dir, err = os.MkdirTemp("", "ledger-check-"); err != nil {
		return s, err
	}
	db, err := view.ParseDatabase("sqlite://" + filepath.Join(s.dir, "scratch.db"))
	if err != nil {
		return s, err
	}
	// Transactions that can't be applied are missing in both views. The report names them.
	v, err := db.Open(ctx, s.log, applier.Options{Policy: applier.PolicyDeadLetter, DeadMax: math.MaxInt, Hooks: applier.Hooks{Changed: changed}})
	if err != nil {
		return s, err
	}
	s.view = v
	return s, nil
}

func (s *scratch) close() error {
	var err error
	if s.view != nil {
		err = s.view.Close()
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

// upTo replays the log up to these marks, which must be in the log. It leaves out void transactions.
func (s *scratch) upTo(ctx context.Context, marks []view.Mark, v voids) error {
	ends := make([]waltz.ID, len(marks))
	for _, m := range marks {
		ends[m.Partition] = m.ID
	}
	s.log.goOn(ends, v)
	for p, end := range ends {
		if err := s.view.WaitFor(ctx, waltz.Partition(p), end); end != waltz.None && err != nil {
			return fmt.Errorf("replay the log into a scratch view: %w", err)
		}
	}
	return nil
}

// compare adds to the report everything that is wrong with one state of the view.
func (s *scratch) compare(ctx context.Context, client *waltz.Client, live view.Querier, r *Report) error {
	marks, err := view.ReadMarks(ctx, live)
	if err != nil {
		return err
	}
	letters, err := view.ReadLetters(ctx, live)
	if err != nil {
		return err
	}
	log, err := service.Marks(ctx, client)
	if err != nil {
		return err
	}
	r.Letters(letters)
	if r.Comparable = r.Marks(marks, client.LogID(), log); !r.Comparable {
		return nil
	}
	if err := s.upTo(ctx, marks, letters.Void); err != nil {
		return err
	}
	return r.Tables(ctx, live, s.view.Ask())
}
