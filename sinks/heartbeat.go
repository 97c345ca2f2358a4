package sinks

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// migrateMax is how long the first heartbeat waits for the migrations.
const migrateMax = 10 * time.Second

// errSeeOutput replaces the error with which a sink has ended, because that may quote its file or a row.
var errSeeOutput = errors.New("see its log output")

// migrateEarly creates the table of heartbeats before the first one, which would otherwise warn in a new database.
// It leaves a failure to the installation of the sink's tables, which migrates, too.
func (s *spec) migrateEarly(ctx context.Context) {
	if s.external() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, migrateMax)
	defer cancel()
	_ = s.db.withRegistry(func(r *registry.Registry) error { return r.Migrate(ctx) })
}

// withHeartbeat writes heartbeats while run is under way. describe adds to each. Those of a captured sink
// have the version 0, because its process outlives its versions.
func (s *spec) withHeartbeat(ctx context.Context, o applier.Options, describe func(context.Context, *heartbeat.State), run func(context.Context, *heartbeat.Writer) error) error {
	s.migrateEarly(ctx)
	d, err := s.db.dialect()
	if err != nil {
		return err
	}
	pool, err := sqldb.Share(s.db.address)
	if err != nil {
		return err
	}
	subject := heartbeat.Subject{Kind: heartbeat.Sink, Name: s.rules.Name}
	if !s.file.Source.Captured() {
		subject.Version = s.rules.Version
	}
	board := new(retry.Board)
	w := heartbeat.Start(heartbeat.Options{
		Subject: subject, Instance: o.Instance, DB: pool, OwnsDB: true, Dialect: d, Board: board, Logger: s.db.waiter(o.Logger).log,
		State: func(ctx context.Context) heartbeat.State {
			state := heartbeat.State{Release: version.Own().Release, Filling: s.live.filling.Load()}
			state.WrongResult, _ = s.live.wrongResult.Load().(string)
			describe(ctx, &state)
			return state
		},
	})
	err = run(retry.WithBoard(ctx, board), w)
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrReplaced) {
		w.Stop(withoutValues(err))
	} else {
		w.Stop(nil)
	}
	return err
}

// withoutValues returns what a heartbeat may say of the error with which a sink has ended.
func withoutValues(err error) error {
	if e, is := errors.AsType[*applier.TransactionError](err); is && e.Fault.Text != "" {
		return heartbeat.FailedAt(e.Partition, e.ID, e.Fault.Text)
	}
	return errSeeOutput
}

// whileFilling tells waltz status why a build applies no transactions during its fill.
func (s *spec) whileFilling(ctx context.Context, fill func() error) error {
	if d, _ := s.db.dialect(); d == sqldialect.SQLite { // the fill has the lock that heartbeats need
		return fill()
	}
	describe := func(_ context.Context, state *heartbeat.State) {
		state.Starting = true
		state.Filling = true
	}
	quiet := applier.Options{Logger: slog.New(slog.DiscardHandler)}
	return s.withHeartbeat(ctx, quiet, describe, func(context.Context, *heartbeat.Writer) error { return fill() })
}
