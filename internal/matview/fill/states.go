package fill

import (
	"context"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// States says how a set of views is doing.
type States struct {
	Ready   []string
	Filling []string
	Broken  map[string]upkeep.Failure
	Clock   time.Time     // zero if no view reads it
	Tick    time.Duration // how often it should advance
}

// StatesOf returns the states of the views of a stored plan. It needs no declarations.
func StatesOf(ctx context.Context, s upkeep.Store, c sqltable.Conn, stored *ivm.Plan) (states States, err error) {
	broken, err := s.BrokenIn(ctx, c, stored)
	if err != nil {
		return states, err
	}
	states.Broken = map[string]upkeep.Failure{}
	for result, failure := range broken {
		for _, name := range stored.ViewsOf(result) {
			states.Broken[name] = failure
		}
	}
	for _, view := range stored.Views {
		if _, is := states.Broken[view.Name]; !is {
			states.Ready = append(states.Ready, view.Name)
		}
	}
	if step := Logging(s.Prefix, stored); step != nil {
		states.Filling = step.Views
	}
	if stored.Clock() != "" {
		states.Tick = upkeep.Interval(stored)
		states.Clock, err = s.Clock(ctx, c, stored.Clock())
	}
	return states, err
}

// LogChanges logs the views that have broken or recovered since some earlier states.
func (s *States) LogChanges(log *slog.Logger, before *States) {
	for name, failure := range s.Broken {
		if _, was := before.Broken[name]; !was {
			log.Error("a view is broken: its readers get an error until its data or its SQL is corrected", "view", name, "reason", failure.Reason)
		}
	}
	for name := range before.Broken {
		if _, is := s.Broken[name]; !is {
			log.Info("a view is no longer broken", "view", name)
		}
	}
}
