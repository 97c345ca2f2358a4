package migrations

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/pressly/goose/v3"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// pausingTool is the name of a [Program] in the row of its pause.
const pausingTool = "migrations.Program"

// upWithoutValues runs the program's migrations while no instance decides on values in memory, which would miss what
// they change. It also ends the pause of a call that was killed.
func (p Program) upWithoutValues(ctx context.Context, db *sql.DB, own *goose.Provider) error {
	pending, err := own.HasPending(ctx)
	if err != nil {
		return err
	}
	if pending {
		if err := p.pauseValues(ctx, db); err != nil {
			return fmt.Errorf("pause the decisions in memory: %w", err)
		}
	}

	_, err = own.Up(ctx)
	if ctx.Err() != nil { // the server may still be running a statement, so the pause stays
		return err
	}
	return errors.Join(err, viewstate.On(sqltable.Standard(db), sqldialect.Of(p.Dialect)).ResumeValues(ctx, pausingTool))
}

// pauseValues returns when all instances know of the pause. One that starts later finds it before its first decision.
func (p Program) pauseValues(ctx context.Context, db *sql.DB) error {
	conn, dialect := sqltable.Standard(db), sqldialect.Of(p.Dialect)
	if err := viewstate.On(conn, dialect).PauseValues(ctx, pausingTool); err != nil {
		return err
	}
	alive, err := heartbeat.ReadAlive(ctx, conn, dialect, heartbeat.Subject{Kind: heartbeat.View})
	if err != nil || !slices.ContainsFunc(alive, func(b heartbeat.Beat) bool { return b.Values != "" }) {
		return err
	}

	cmp.Or(p.Logger, slog.Default()).Info("waiting until the running instances read their values from the tables", "wait", viewstate.ValuesPause)
	return retry.Sleep(ctx, viewstate.ValuesPause)
}
