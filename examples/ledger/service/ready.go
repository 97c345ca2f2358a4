package service

import (
	"context"
	"errors"
	"sync"

	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/waltz"
)

// Ready returns the result of each readiness check. nil means that the check succeeded. It
// checks the log and the database at the same time, so that one can't take the time of the
// other.
func (s *Service) Ready(ctx context.Context) map[string]error {
	checks := map[string]error{}
	var log, applying error
	var asked sync.WaitGroup
	asked.Go(func() {
		var marks []waltz.ID
		marks, log = Marks(ctx, s.Client)
		applying = s.readiness.CheckView(marks)
	})
	checks["database"] = s.answers(ctx)
	if checks["database"] == nil { // otherwise this check can't work
		checks["migrations"] = s.migrated(ctx)
	}
	asked.Wait()
	checks["log"], checks["applier"] = log, applying
	if s.Draining.Load() {
		checks["drain"] = errors.New("this instance is being stopped")
	}
	return checks
}

// answers checks that the view's database answers.
func (s *Service) answers(ctx context.Context) error {
	_, _, err := view.FindAccount(ctx, s.View.Ask(), 0)
	return s.noteTrouble(err)
}

func (s *Service) migrated(ctx context.Context) error {
	pending, err := s.View.HasPending(ctx)
	if err == nil && pending {
		err = errors.New("the tables of the view lack migrations of this version")
	}
	return err
}
