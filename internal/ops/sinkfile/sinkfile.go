// Package sinkfile lets the status read sink files.
package sinkfile

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks"
)

// File implements [sinkstate.File].
type File struct {
	Options sinks.Options // with which the file is read
	Loaded  *sinks.Sink   // if this process runs the sink, it is used instead of the file
}

// Load returns a [Sink].
func (f File) Load(path string) (sinkstate.Sink, error) {
	if f.Loaded != nil {
		return Sink{f.Loaded}, nil
	}

	sink, err := sinks.Load(path, f.Options)
	if _, is := errors.AsType[sinks.Mistakes](err); is {
		return nil, sinkstate.ErrMistakes
	}
	return Sink{sink}, err
}

// Overrides implements [sinkstate.File].
func (f File) Overrides() (log, db bool) { return f.Options.Log != "", f.Options.DB != "" }

// Sink implements [sinkstate.Sink].
type Sink struct{ *sinks.Sink }

// Current implements [sinkstate.Sink].
func (s Sink) Current(ctx context.Context) (sinkstate.Sink, error) {
	current, err := s.Sink.Current(ctx)
	return Sink{current}, err
}

// Versions implements [sinkstate.Sink].
func (s Sink) Versions(ctx context.Context) ([]sinkstate.Version, error) {
	all, err := s.Sink.Versions(ctx)
	return xslices.Map(all, describe), err
}

// StoredCaptureStatus implements [sinkstate.Sink].
func (s Sink) StoredCaptureStatus(ctx context.Context) (sinkstate.Capture, error) {
	c, _, err := s.Sink.StoredCaptureStatus(ctx)
	status := sinkstate.Capture{
		State: string(c.State), Detail: c.Detail, Problem: c.Problem, CapturerProblem: c.CapturerProblem, Reason: c.Reason,
		OtherViews: c.OtherViews, Version: c.Version, NewVersion: c.NewVersion,
	}
	for _, table := range c.Copies {
		status.Rows += table.Rows
	}
	return status, err
}

// VersionsIn is like [sinks.VersionsIn].
func VersionsIn(ctx context.Context, db, sink string) ([]sinkstate.Version, error) {
	all, err := sinks.VersionsIn(ctx, db, sink)
	return xslices.Map(all, describe), err
}

func describe(v sinks.Version) sinkstate.Version {
	out := sinkstate.Version{Same: v.Same, Unverified: v.Unverified, Warnings: v.Warnings, Broken: map[string]string{}}
	out.SinkVersion = viewstate.SinkVersion{Version: v.Version, Shown: v.Shown, Paused: v.Paused, Materialized: len(v.Materialized) > 0}

	for _, view := range v.Materialized {
		out.Filling = out.Filling || view.State == sinks.ViewFilling
		if view.State == sinks.ViewBroken {
			out.Broken[view.Name] = view.Reason
		}
	}
	return out
}
