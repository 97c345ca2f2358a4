package sinks

import (
	"context"
	"log/slog"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/skipped"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/waltz"
)

// Coverage says which kinds of transactions a sink accounts for.
type Coverage = viewstate.Coverage

// Coverage returns what a gateway needs to check a read for a decision. It is nil for a captured sink.
func (s *Sink) Coverage() *Coverage {
	if s.Captured() {
		return nil
	}
	return s.spec.coverage()
}

func (s *spec) coverage() *Coverage {
	compiled := s.rules
	c := &Coverage{Fingerprint: compiled.Fingerprint()}
	ruled := compiled.Ruled()
	if ruled == nil {
		return c
	}
	known := slices.Concat(ruled, compiled.Ignored)
	unknown := func(header int32) bool { return !slices.Contains(known, header) }
	c.Kinds = xslices.Integers[waltz.Header](known)
	c.Prefixes = compiled.IgnoredPrefixes
	c.ReadsOthers = compiled.Headers == nil || slices.ContainsFunc(compiled.Headers, unknown)
	return c
}

// maySkip reports whether a gateway has to search the log for kinds that the sink has skipped.
func (s *spec) maySkip() bool {
	return !s.file.Source.Captured() && s.rules.Ruled() != nil
}

// storeCheckpoints spares gateways and the status most of that search. It returns when ctx ends, or at once.
func (s *spec) storeCheckpoints(ctx context.Context, r *registry.Registry, log applier.Log, logger *slog.Logger) {
	if !s.maySkip() {
		return
	}
	recorder := skipped.Recorder{
		View: viewstate.View{Name: s.rules.Name, Version: s.rules.Version}, Coverage: *s.coverage(), External: s.external(),
		Log: unshared(log), State: viewstate.On(sqltable.Standard(r.DB), r.Dialect), Logger: logger,
	}
	recorder.Run(ctx)
}
