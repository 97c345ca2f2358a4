package sinks

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/edition"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/skipped"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

// Edition returns the edition of the file. Without the key edition, it is 1.
func (s *Sink) Edition() int { return max(edition.First, int(s.spec.file.Edition.Value)) }

// EditionChanges says what edition: 2 would change for this file. It returns nil if the file has that edition.
func (s *Sink) EditionChanges() (changes []string) {
	f := &s.spec.file
	if f.SecondEdition() {
		return nil
	}
	compiled := s.spec.rules
	for _, column := range compiled.DecimalChoices {
		changes = append(changes, "column "+column+" becomes a decimal, which needs a rebuild")
	}
	if compiled.Materializes() && !compiled.MarkBroken && f.Errors.Views.Value == "" {
		changes = append(changes, "a failing SELECT breaks only its materialized view, and the tables continue")
	}
	if compiled.Materializes() && plain.WithRollup(string(s.spec.text)) {
		changes = append(changes, "on MySQL 9, WITH ROLLUP has its grand total over no rows")
	}
	if f.Source.Changes != nil && f.Source.Changes.Missing.Value == "" {
		changes = append(changes, "changes must say missing: erase, as now, or missing: keep")
	}
	if f.Source.Log.Value+f.Source.Postgres.Value+f.Target.DB.Value != "" {
		changes = append(changes, "an environment variable with another address than the file's is refused")
	}
	if d, err := s.spec.db.dialect(); err == nil && d != sqldialect.PostgreSQL && s.Captured() {
		changes = append(changes, "a SELECT that may have another result than on the source is refused")
		changes = append(changes, "LIKE, ->>, quotients and the order of nulls are as in the source, and a division by zero fails")
	}
	if s.Captured() {
		changes = append(changes, "new columns of mirrors have room for wider types")
		changes = append(changes, "a migration breaks only the views that it makes invalid, views follow renames, and * takes no added columns")
		changes = append(changes, "a value that the target can't store breaks only its views", "default privileges open no new view of a table with row security")
	} else {
		changes = append(changes, "for=decision is refused after a skipped kind with locks, or if the gateway's file is outdated")
	}
	if len(compiled.Derived) > 0 {
		changes = append(changes, "reports over HTTP have the source's types, such as true for a bool and a string for a decimal")
	}
	return changes
}

// logEdition logs the result of [Sink.EditionChanges], once for each loaded file.
func (s *Sink) logEdition(log *slog.Logger) {
	if changes := s.EditionChanges(); changes != nil && !s.spec.live.editionLogged.Swap(true) {
		s.spec.db.logger(log).Info("the sink file has edition 1: add edition: 2", "sink", s.Name(), "changes", strings.Join(changes, "; "))
	}
}

// firstEditionFingerprint returns the fingerprint that the rules would have without the key edition.
func (s *spec) firstEditionFingerprint() string {
	f := s.file
	f.Edition.Value = edition.First
	return rules.Compile(&f, filepath.Dir(s.path), mistake.In(s.path, s.text)).Fingerprint()
}

// Coverage says which kinds of transactions a sink accounts for.
type Coverage = viewstate.Coverage

// Coverage returns what a gateway needs to check a read for a decision. It is nil in edition 1, and for a captured sink.
func (s *Sink) Coverage() *Coverage {
	if !s.spec.file.SecondEdition() {
		return nil
	}
	return s.Covered()
}

// Covered is like [Sink.Coverage] in any edition, for those who only name the kinds that the sink skips.
func (s *Sink) Covered() *Coverage {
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
	return s.file.SecondEdition() && !s.file.Source.Captured() && s.rules.Ruled() != nil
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
