package service

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// declareWait is how long Open waits until the log has the names of the service's kinds. They are
// only for people, so the service starts without them, and tries on while it runs.
const declareWait = time.Second

// declare tells the log the names of the service's kinds. It reports whether that is settled. It is
// not if ctx has ended first.
func (s *instance) declare(ctx context.Context) (settled bool) {
	var names []string
	for _, e := range s.program.Kinds {
		// A name can't stand for a header that was chosen freely. That of a followed kind is its writer's.
		if e.Header == txn.HeaderOf(e.Name) && !e.Follows {
			names = append(names, e.Name)
		}
	}
	if s.steps.start.HasTerms() {
		names = append(names, fence.Kind)
	}
	if s.tables.decoder.Terms.Has(horizon.Feature) {
		names = append(names, horizon.Kind)
	}
	if s.decider.reactions != nil {
		names = append(names, records.Kind)
	}
	err := s.log.DeclareKinds(ctx, names...)
	if err != nil && (ctx.Err() != nil || errors.Is(err, waltz.ErrClosed)) {
		return false
	}
	if err != nil {
		s.logger.Warn("the log has refused the name of a kind, so tools show its header", "error", err)
	}
	return true
}

// kindName returns the name of a header if the log tells it soon, and otherwise "".
func (e *environment) kindName(h waltz.Header) string {
	ctx, cancel := context.WithTimeout(context.Background(), declareWait)
	defer cancel()
	names, _ := e.log.Kinds(ctx) // the header will do
	return names[h]
}
