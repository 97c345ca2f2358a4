// Package sinkstate describes sinks for the status. It does not link package sinks, whose expressions and SQL parser
// a service must not have to carry. Package sinkfile implements [File].
package sinkstate

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/waltz"
)

// ErrMistakes means that a sink file can't be used. It does not quote the file, which may have a password.
var ErrMistakes = errors.New("the file has mistakes")

// File reads a sink file.
type File interface {
	Load(path string) (Sink, error)
	// Overrides reports whether flags replace the addresses of the file.
	Overrides() (log, db bool)
}

// Sink has methods of sinks.Sink. The last three return the types of this package.
type Sink interface {
	Name() string
	Version() int
	DB() string
	Log() string
	Written() (log, db string)
	FromVariables() (log, db, postgres bool)
	Tables() []string
	Derived() []string
	Materialized() []string
	Captured() bool
	Capture() string
	OwnsCapture() bool
	Postgres() string
	Coverage() *viewstate.Coverage
	HasOtherViews(context.Context) (bool, error)
	OtherStart(context.Context, *waltz.Client) (flags string, err error)
	WrongResults(ctx context.Context, partitions int) ([]mistake.Mistake, error)

	Current(context.Context) (Sink, error)
	Versions(context.Context) ([]Version, error)
	StoredCaptureStatus(context.Context) (Capture, error)
}

// Version is a version of a sink.
type Version struct {
	viewstate.SinkVersion
	Same     bool              // its tables come from the rules of the file
	Filling  bool              // one of its materialized views is being filled
	Broken   map[string]string // the reason, by view
	Warnings []string

	Unverified bool // an earlier release has applied events without checking them against the descriptors
}

// Capture is a part of sinks.CaptureStatus.
type Capture struct {
	State, Detail, Problem, CapturerProblem, Reason string

	OtherViews          bool
	Version, NewVersion int
	Rows                int64 // that were copied for the new version
}
