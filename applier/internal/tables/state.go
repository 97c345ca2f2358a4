package tables

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Pool implements [driver.Database].
func (t *Tables) Pool() (*sql.DB, sqldialect.Dialect) { return t.DB, t.Dialect }

// ReadState implements [driver.Database].
func (t *Tables) ReadState(_ context.Context, read func(viewstate.Store) error) error {
	return t.mark(read(viewstate.On(sqltable.Standard(t.DB), t.Dialect)))
}

// EditState implements [driver.Database].
func (t *Tables) EditState(ctx context.Context, edit func(viewstate.Store) error) error {
	return t.transaction(ctx, func(x *tx) error { return edit(viewstate.On(sqltable.Standard(x.Tx), t.Dialect)) })
}

// StartHeartbeat implements [driver.Database].
func (t *Tables) StartHeartbeat(o heartbeat.Options) (stop func(reason error)) {
	o.DB, o.Dialect = t.DB, t.Dialect
	w := heartbeat.Start(o)
	if t.Alone != nil {
		w.TakeTurns(soleWriter(t.Alone))
	}
	return w.Stop
}

// soleWriter lets heartbeats take turns with the steps.
type soleWriter func(ctx context.Context, write func() error) error

func (alone soleWriter) BetweenBatches(ctx context.Context, write func() error) error {
	return alone(ctx, write)
}

// LogHas implements [driver.Database], for a database that can't store a log.
func (t *Tables) LogHas(context.Context, driver.Row) (bool, error) { return false, nil }

// SkipStatement implements [driver.Database].
func (t *Tables) SkipStatement(v viewstate.View, facts viewstate.KindFacts) string {
	return viewstate.AddKindFacts(t.Dialect, v, facts)
}
