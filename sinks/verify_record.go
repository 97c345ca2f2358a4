package sinks

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// viewPrefix begins the name of the check of a view.
const viewPrefix = verdicts.ViewPrefix

// verdictSubject returns the view under which the verdict on this version is stored. The versions of a captured
// sink share one verdict, because they inherit rows from each other.
func (s *spec) verdictSubject() viewstate.View {
	if s.file.Source.Captured() {
		return viewstate.View{Name: s.rules.Name}
	}
	return viewstate.View{Name: s.rules.Name, Version: s.rules.Version}
}

// verifyAndRecord is [Sink.VerifyWith] without [VerifyOptions.NoRecord].
func (s *Sink) verifyAndRecord(ctx context.Context, verify func() ([]Verified, error)) (all []Verified, err error) {
	current := s.spec
	if !s.Captured() {
		if current, err = s.spec.current(ctx); err != nil {
			return nil, err
		}
	}

	err = s.spec.db.withRegistry(func(r *registry.Registry) error {
		recording, unrecorded := verdicts.Begin(ctx, r.DB, r.Dialect, current.verdictSubject())
		if all, err = verify(); err != nil {
			return err
		}
		if unrecorded == nil {
			unrecorded = current.acceptDescriptors(ctx, r, all)
		}
		if unrecorded != nil {
			s.spec.db.logger(nil).Warn("waltz status does not know this result", "sink", s.Name(), "error", unrecorded)
			return nil
		}

		// The first check is about the position in the source, which the status judges itself.
		s.addResults(recording, all[1:])
		for _, name := range recording.Open() {
			const note = "waltz status keeps an earlier difference, because this check has not compared all rows"
			all = append(all, Verified{Check: name, Wrong: []string{}, NotChecked: note})
		}
		return recording.Store(ctx, r.DB)
	})
	return all, err
}

// addResults adds the checks with a verdict to a recording, and clears those that the file no longer has.
func (s *Sink) addResults(recording *verdicts.Recording, all []Verified) {
	var names []string
	for _, result := range all {
		name := result.Check
		if slices.ContainsFunc(s.spec.rules.Verify, func(c rules.Check) bool { return c.Name == name }) {
			name = "check " + name
		}
		names = append(names, name)

		differs := len(result.Wrong) > 0
		complete := result.SampleOf == 0 && result.NotChecked == ""
		if differs || complete {
			recording.Add(name, differs)
		}
	}
	recording.Clear(func(name string) bool { return !slices.Contains(names, name) })
}

// repairing calls repair, which computes again what the checks with a prefix compare. Then it clears their differences.
func (s *spec) repairing(ctx context.Context, prefix string, repair func() error) error {
	// A repair needs neither the table of verdicts, nor privileges on it.
	var recording *verdicts.Recording
	_ = s.db.withRegistry(func(r *registry.Registry) error {
		known, err := verdicts.Read(ctx, sqltable.Standard(r.DB), r.Dialect, s.verdictSubject())
		if len(known) > 0 {
			recording, err = verdicts.Begin(ctx, r.DB, r.Dialect, s.verdictSubject())
		}
		return err
	})
	if err := repair(); err != nil || recording == nil {
		return err
	}

	recording.Clear(func(name string) bool { return strings.HasPrefix(name, prefix) })
	return s.db.withRegistry(func(r *registry.Registry) error { return recording.Store(ctx, r.DB) })
}
