package sinks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// ErrNoSource means that neither the file nor the options have the address of the captured database.
var ErrNoSource = errors.New("no source: write source: { postgres: postgres://host/database } in the file, or give --postgres")

// Preview returns a captured sink with the mirrors that its source needs at present. The result is for
// [Sink.Check], [Sink.Explain], [Sink.Plan] and their siblings, not to be run. Any other sink is returned as
// it is. Nothing is changed.
//
// It asks the source. If that has no address, it reads the capture's description of the source from the log.
// Otherwise log may be nil. What is wrong in the file is returned as [Mistakes]. [ErrNoDatabase] means that
// nothing is wrong that can be told without a target.
func (s *Sink) Preview(ctx context.Context, log *waltz.Client) (*Sink, error) {
	if !s.Captured() {
		return s, nil
	}
	catalog, err := s.sourceCatalog(ctx, log)
	if err != nil {
		return nil, err
	}
	b, err := s.source.Bind(catalog)
	if err != nil {
		return nil, err
	}
	if s.Postgres() == "" {
		if err := s.source.CheckCaptured(catalog); err != nil {
			return nil, err
		}
	}
	return s.bound(b, 1)
}

// sourceCatalog returns the description of the tables that the SELECTs name.
func (s *Sink) sourceCatalog(ctx context.Context, log *waltz.Client) (*capture.Catalog, error) {
	name := capture.Name(s.Capture())
	if s.Postgres() != "" {
		source, err := pgsource.New(s.Postgres(), name)
		if err != nil {
			return nil, err
		}
		var state *pgsource.State
		err = source.With(ctx, func(conn *pgsource.Conn) (err error) {
			state, err = conn.Inspect(ctx, s.source.Tables())
			return err
		})
		if err != nil {
			return nil, err
		}
		return &state.Catalog, s.source.CheckMissing(state.Missing)
	}
	if log == nil || s.OwnsCapture() {
		return nil, ErrNoSource
	}
	head, err := capture.Reader{Log: log, Name: name}.Head(ctx)
	if err != nil {
		return nil, err
	}
	if head.Manifest == nil {
		return nil, fmt.Errorf("the log has no capture %s: start waltz log capture with this file, or give --postgres", name)
	}
	return &head.Manifest.Catalog, nil
}

// checkNextVersion returns an error if the target would refuse a new version with the sink's binding.
func (s *Sink) checkNextVersion(ctx context.Context, r *tables.Registry) error {
	version, err := captured.NewStore(r, s.Name()).NextVersion(ctx)
	if err != nil {
		return err
	}
	next, err := s.bound(s.binding, version)
	if err != nil {
		return err
	}
	return s.withSource(ctx, func(source *pgx.Conn) error { return next.checkTarget(ctx, r, source) })
}

// withSource calls do with a connection to the source, or with nil if that has no address.
func (s *Sink) withSource(ctx context.Context, do func(*pgx.Conn) error) error {
	if s.Postgres() == "" {
		return do(nil)
	}
	source, err := pgsource.New(s.Postgres(), capture.Name(s.Capture()))
	if err != nil {
		return err
	}
	return source.With(ctx, func(conn *pgsource.Conn) error { return do(conn.Conn) })
}

// checkRunning is [Sink.checkTarget] for a sink that runs. That waits while source or target does not answer.
func (s *Sink) checkRunning(ctx context.Context, r *tables.Registry) error {
	err := s.withSource(ctx, func(source *pgx.Conn) error { return s.checkTarget(ctx, r, source) })
	if pgsource.Transient(err) {
		return captured.WaitFor("the views can't be checked yet: " + err.Error())
	}
	return err
}

// checkSelects returns [Mistakes] if a SELECT would give another result in the target than on the source, or if
// nobody can tell. source may be nil. target is needed only if it is PostgreSQL.
func (s *Sink) checkSelects(ctx context.Context, d sqldialect.Dialect, target *sql.DB, source *pgx.Conn) error {
	problems, err := sourcetypes.Target{Dialect: d, Sink: s.Name()}.Check(ctx, target, source, s.compiled.Selects)
	if err != nil {
		return err
	}
	l := s.source.Mistakes()
	for _, p := range problems {
		l.Add(s.source.Place(p.View, p.Offset), binding.CodeDiffers, "%s", p.Text)
	}
	return l.Err()
}

// checkTarget returns an error if the target can't have the mirrors and views of a bound sink. That is [Mistakes]
// if a SELECT would give another result there than on the source. source may be nil. Nothing is changed.
func (s *Sink) checkTarget(ctx context.Context, r *tables.Registry, source *pgx.Conn) error {
	if err := s.checkSelects(ctx, r.Dialect, r.DB, source); err != nil {
		return err
	}
	return r.Check(ctx, s.layout(r.Dialect, 1))
}
