package tables

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
)

// Unstorable returns the version's list of the values that its mirrors lack.
func (l Layout) Unstorable() unstorable.List {
	kept := map[int64]int{}
	for name, version := range l.Sink.Kept.Tables {
		kept[l.Sink.TableIDs[name]] = version
	}
	return unstorable.List{Dialect: l.Dialect, Sink: l.Sink.Name, Version: l.Sink.Version, Kept: kept}
}

// Guarded returns one of [Layout.SQLViews] as readers get it.
func (l Layout) Guarded(v plain.View) plain.View {
	v.SQL = l.Unstorable().Guard(v, l.ViewPlan().View(v.Name) != nil, l.Sink.Guarded[v.Name])
	return v
}

// GuardedViews returns the SQL views as readers get them, or nil if none has a guard.
func (l Layout) GuardedViews() []plain.View {
	if len(l.Sink.Guarded) == 0 {
		return nil
	}
	return plain.Created(l.Show())
}

// ShowsGuards reports false if the version needs guards, and readers see it without them.
func (l Layout) ShowsGuards(ctx context.Context, c sqltable.Conn) (bool, error) {
	var bare int
	query := fmt.Sprintf("SELECT count(*) FROM waltz_sinks WHERE name = '%s' AND version = %d AND shown = 1 AND instr(show_sql, '%s') = 0",
		l.Sink.Name, l.Sink.Version, l.Unstorable().Table())
	err := sqltable.First(ctx, c, query, &bare)
	return bare == 0 || len(l.Sink.Guarded) == 0, err
}
