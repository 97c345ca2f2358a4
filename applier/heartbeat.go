package applier

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/migrations"
)

// Heartbeat says how [Applier.Run] reaches the table waltz_heartbeats. Both fields are required.
type Heartbeat struct {
	// Dialect is that of the view's database.
	Dialect migrations.Dialect
	// OpenDB returns a new pool for the view's database. The applier closes it.
	OpenDB func() (*sql.DB, error)
}

// prepareHeartbeat creates the table, if the applier may. If that fails, the writer warns.
func (a *engine) prepareHeartbeat(ctx context.Context) error {
	db, err := a.o.Heartbeat.OpenDB()
	if err != nil {
		return err
	}
	defer db.Close()

	m, err := migrations.New(db, a.o.Heartbeat.Dialect, migrations.Options{Heartbeats: true})
	if err == nil && a.o.Migrate == MigrateAuto && m.Check(ctx) != nil {
		_, _ = m.Up(ctx)
	}
	return err
}

// runWithHeartbeat writes heartbeats while the partitions run, and records how they have ended.
func (a *engine) runWithHeartbeat(ctx context.Context) error {
	db, err := a.o.Heartbeat.OpenDB()
	if err != nil {
		return fmt.Errorf("view %s: Options.Heartbeat: %w", a.o.Name, err)
	}

	board := new(retry.Board)
	w := heartbeat.Start(heartbeat.Options{
		Subject:  heartbeat.Subject{Kind: heartbeat.View, Name: a.o.Name, Version: a.o.Version},
		Instance: a.o.Instance, DB: db, Dialect: sqldialect.Of(a.o.Heartbeat.Dialect), Board: board, Logger: a.logger,
		State: func(context.Context) heartbeat.State {
			return heartbeat.State{Release: version.Own().Release, Edition: a.o.Edition}
		},
	})
	w.TakeTurns(a.db)

	if err := a.runPartitions(retry.WithBoard(ctx, board)); err != nil {
		w.Stop(errors.New("see its log output")) // the error itself may quote a row
		return err
	}
	w.Stop(nil)
	return nil
}
