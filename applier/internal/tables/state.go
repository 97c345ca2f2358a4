package tables

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// ReadState implements kinds.Database.
func (t *Tables) ReadState(_ context.Context, read func(viewstate.Store) error) error {
	return t.mark(read(viewstate.On(sqltable.Standard(t.DB), t.Dialect)))
}

// EditState implements kinds.Database.
func (t *Tables) EditState(ctx context.Context, edit func(viewstate.Store) error) error {
	return t.transaction(ctx, func(x *tx) error { return edit(viewstate.On(sqltable.Standard(x.Tx), t.Dialect)) })
}

// SkipStatement implements kinds.Database.
func (t *Tables) SkipStatement(v viewstate.View, facts viewstate.KindFacts) string {
	return viewstate.AddKindFacts(t.Dialect, v, facts)
}
