package viewstate

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Write is the last change of a high-water mark.
type Write struct {
	Instance string        // that has applied last, or has the lease
	Age      time.Duration // by the database's clock
}

// LastWrites returns the last change of each mark of a view that an instance has written.
func (s Store) LastWrites(ctx context.Context, v View) (all []Write, _ error) {
	at := "updated_at"
	if s.dialect != sqldialect.SQLite {
		at = s.dialect.Milliseconds(at)
	}
	query := "SELECT owner, " + s.dialect.Now() + " - " + at + " FROM waltz_high_water_marks WHERE name = ? AND version = ? AND owner <> ''"
	var owner string
	var ageMS int64
	err := s.each(ctx, MarksTable, query, []any{v.Name, v.Version}, []any{&owner, &ageMS}, func() {
		all = append(all, Write{Instance: owner, Age: time.Duration(ageMS) * time.Millisecond})
	})
	return all, err
}
