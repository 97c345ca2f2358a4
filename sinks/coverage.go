package sinks

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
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
	c.Ruled = xslices.Integers[waltz.Header](ruled)
	c.Kinds = xslices.Integers[waltz.Header](slices.Concat(ruled, compiled.Ignored))
	c.Prefixes = append(slices.Clip(compiled.IgnoredPrefixes), concern.OwnPrefix)
	c.ReadsOthers = compiled.Headers == nil || slices.ContainsFunc(compiled.Headers, func(h int32) bool { return !slices.Contains(ruled, h) })
	return c
}

// skipRecord reads which kinds with locks the version has passed without a rule.
func (s *spec) skipRecord(ctx context.Context, c sqltable.Conn, d sqldialect.Dialect) (*viewstate.SkipRecord, error) {
	return viewstate.On(c, d).SkipRecord(ctx, viewstate.View{Name: s.rules.Name, Version: s.rules.Version}, s.coverage())
}
