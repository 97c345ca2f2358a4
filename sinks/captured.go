package sinks

import (
	"context"
	"errors"
	"maps"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/waltz"
)

type (
	// CaptureStatus describes a sink whose source is captured.
	CaptureStatus = captured.Status
	// CaptureState says what such a sink is doing.
	CaptureState = captured.State
	// CopyProgress says how much of a table's copy a new version has.
	CopyProgress = captured.CopyProgress
	// CapturerStatus describes the capturer that runs with a sink.
	CapturerStatus = capturer.Status
)

// The states of a sink whose source is captured.
const (
	CaptureNotRunning = captured.NotRunning
	CaptureWaiting    = captured.Waiting    // for the source, the capturer or the target
	CaptureCopying    = captured.Copying    // it fills a new version
	CapturePublishing = captured.Publishing // it fills the views of a new version, or waits for readers
	CaptureFollowing  = captured.Following  // readers see each change
	CaptureHeld       = captured.Held       // by a verification
	CapturePaused     = captured.Paused
	CaptureStopped    = captured.Stopped // by a problem; it tries again
)

// ErrNotCopied means that readers see nothing of a captured sink yet.
var ErrNotCopied = captured.ErrNotShown

// ErrOtherViews means that the file of a captured sink was edited after the start of the process that runs it.
var ErrOtherViews = captured.ErrOtherViews

// ErrNoSource means that neither the file nor the options have the address of the captured database.
var ErrNoSource = errors.New("no source: write source: { postgres: postgres://host/database } in the file, or give --postgres")

// ErrCaptured means that a method is not for a sink whose source is captured.
var ErrCaptured = errors.New("the sink reads a captured database")

// Captured reports whether the views read the tables of a PostgreSQL database: the file has source.postgres
// or source.capture.
func (s *Sink) Captured() bool { return s.source.capture().selects != nil }

// Postgres returns the address of the captured database, or "". It may have a secret.
func (s *Sink) Postgres() string { return s.source.capture().postgres }

// WrittenPostgres is like [Sink.Written], for the captured database.
func (s *Sink) WrittenPostgres() string { return s.spec.file.Source.Postgres.Value }

// Capture returns the name of the capture that the sink reads, or "".
func (s *Sink) Capture() string { return string(s.source.capture().name) }

// OwnsCapture reports whether the sink captures its source itself. If not, waltz log capture does.
func (s *Sink) OwnsCapture() bool { return s.source.capture().owned }

// SourceNeeds says what some sinks need of a captured database.
type SourceNeeds struct {
	files     binding.Files
	sources   []*captureSource
	temporary bool
}

// NeedsOf returns what those of some sinks need whose source is captured.
func NeedsOf(sinks ...*Sink) SourceNeeds {
	var n SourceNeeds
	for _, s := range sinks {
		if src, is := s.source.(*captureSource); is {
			n.files = append(n.files, src.selects)
			n.sources = append(n.sources, src)
			d, err := s.spec.db.dialect()
			n.temporary = n.temporary || err == nil && d != sqldialect.PostgreSQL
		}
	}
	return n
}

// Tables returns the names of the tables, as the SELECTs write them.
func (n SourceNeeds) Tables() []capture.TableName { return n.files.Tables() }

// Objects returns the names of the types and functions, as the SELECTs write them.
func (n SourceNeeds) Objects() []capture.ObjectName { return n.files.Objects() }

// Temporary reports whether the source must compile SELECTs as temporary views, because a target is not PostgreSQL.
func (n SourceNeeds) Temporary() bool { return n.temporary }

// Of returns the tables and columns of a catalog that the sinks use. If some are missing or can't be
// captured, it returns the others, and an error with the [Mistakes] of each file.
func (n SourceNeeds) Of(c *capture.Catalog) ([]capture.Need, error) { return n.files.Needs(c) }

// Names returns what the names in the SELECTs are bound to. The catalog has the last result.
func (n SourceNeeds) Names(c *capture.Catalog) capture.Names { return n.files.Names(c) }

// StoredNames returns the last result of [SourceNeeds.Names] that the targets have, as far as they answer.
func (n SourceNeeds) StoredNames(ctx context.Context) capture.Names {
	all := capture.Names{}
	for _, src := range n.sources {
		maps.Copy(all, src.storedNames(ctx))
	}
	return all
}

// Unfit is like the error of [SourceNeeds.Of], but includes the broken views without which a sink continues.
func (n SourceNeeds) Unfit(c *capture.Catalog) (err error) {
	for _, f := range n.files {
		_, wrong := f.Bind(c)
		err = errors.Join(err, wrong)
	}
	return err
}

// Resumes reports whether a captured sink has run before, and would start again. Unlike [Sink.Check], a start
// accepts old names and broken views, if those views are unchanged. log is as for [Sink.Preview].
func (s *Sink) Resumes(ctx context.Context, log *waltz.Client) bool {
	src, is := s.source.(*captureSource)
	return is && src.storedNames(ctx) != nil && src.db.withRegistry(func(r *registry.Registry) error { return src.tryOut(ctx, r, log) }) == nil
}

// Preview returns a captured sink with the mirrors that its source needs at present. The result is for
// [Sink.Check], [Sink.Explain], [Sink.Plan] and their siblings, not to be run. Any other sink is returned as
// it is. Nothing is changed.
//
// It asks the source. If that has no address, it reads the capture's description of the source from the log.
// Otherwise log may be nil. What is wrong in the file is returned as [Mistakes]. [ErrNoDatabase] means that
// nothing is wrong that can be told without a target.
func (s *Sink) Preview(ctx context.Context, log *waltz.Client) (*Sink, error) {
	if preview, err := s.source.preview(ctx, log); preview != nil || err != nil {
		return preview, err
	}
	return s, nil
}

// Rebuild copies all tables of a captured sink again, and returns when readers see the result. Until then they
// keep what they have. It returns the new version.
//
// If a process runs the sink, that does the work, and it must have the views of the file. Otherwise Rebuild
// calls connect, runs the sink itself, and closes the client.
func (s *Sink) Rebuild(ctx context.Context, connect func() (*waltz.Client, error), o applier.Options) (version int, err error) {
	err = s.spec.repairing(ctx, "", func() (err error) {
		version, err = s.source.rebuild(ctx, connect, o)
		return err
	})
	return version, err
}

// Hold returns the lowest ID of a partition that a captured sink and its own capturer still need. That is 0
// until [Sink.Run] knows, and always for other sinks. It does no I/O.
func (s *Sink) Hold(p waltz.Partition) waltz.ID { return s.source.hold(p) }

// CaptureStatus returns what the captured sink has done in this process in the last second. It does no I/O.
func (s *Sink) CaptureStatus() CaptureStatus {
	status := s.spec.live.monitor.Status()
	status.CapturerProblem = s.spec.live.capturerProblem()
	return status
}

// CapturerStatus returns the status of the sink's own capturer, if [Sink.Run] has made one. It does no I/O.
func (s *Sink) CapturerStatus() (_ CapturerStatus, found bool) {
	return s.spec.live.capturerStatus()
}

// StoredCaptureStatus reads the status of a captured sink from its database, so the sink may run in another
// process. found is false if it has never run.
func (s *Sink) StoredCaptureStatus(ctx context.Context) (status CaptureStatus, found bool, err error) {
	err = s.spec.db.withRegistry(func(r *registry.Registry) error {
		status, found, err = s.source.capture().store(r, s.Name()).Status(ctx)
		return err
	})
	return status, found, err
}
