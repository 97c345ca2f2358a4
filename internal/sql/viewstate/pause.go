package viewstate

import (
	"context"
	"time"
)

// pausedValues means that no view of the schema may decide in memory, because a migration runs. Its row belongs to no view:
// the name is that of the migration's tool, and the version is 0.
const pausedValues Fact = "paused"

const (
	// ValuesLease is for how long an instance decides in memory after it has found no pause.
	ValuesLease = 2 * time.Second
	// ValuesPause is how long a migration waits after it has stored its pause. The rest lets the tables catch up.
	ValuesPause = ValuesLease + time.Second
)

// PauseValues stores a tool's pause, unless it exists.
func (s Store) PauseValues(ctx context.Context, tool string) error {
	return s.conn.Exec(ctx, AddKindFacts(s.dialect, View{Name: tool}, KindFacts{{Fact: pausedValues}: ""}))
}

// ResumeValues ends a tool's pause.
func (s Store) ResumeValues(ctx context.Context, tool string) error {
	return s.DeleteKindFacts(ctx, View{Name: tool})
}

// ValuesPaused reports whether any tool has stored a pause.
func (s Store) ValuesPaused(ctx context.Context) (bool, error) {
	var pauses int64
	err := s.each(ctx, ViewKindsTable, `SELECT count(*) FROM waltz_view_kinds WHERE fact = ?`, []any{string(pausedValues)}, []any{&pauses}, nil)
	return pauses > 0, err
}
