package upkeep

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

func (s Store) clockTable(name string) Table {
	kind := map[sqldialect.Dialect]string{
		sqldialect.PostgreSQL: "timestamptz", sqldialect.MySQL: "datetime(6)", sqldialect.SQLite: "text",
	}[s.Dialect]
	columns := "id int PRIMARY KEY, " + s.Dialect.Quote("now") + " " + kind + " NOT NULL"
	return Table{Name: name, Column: "now", Create: []string{s.Create(name, columns)}}
}

// SelectClock returns the SELECT with which readers see the clock of a plan.
func (s Store) SelectClock(plan *ivm.Plan) string {
	return fmt.Sprintf("SELECT %s FROM %s", s.Dialect.Quote("now"), s.Dialect.Quote(plan.Clock()))
}

// Now returns the database's time.
func (s Store) Now(ctx context.Context, c sqltable.Conn) (time.Time, error) {
	var now int64
	err := sqltable.First(ctx, c, "SELECT "+s.Dialect.Now(), &now)
	return time.UnixMilli(now).UTC(), err
}

// Clock returns the time in the table of a clock.
func (s Store) Clock(ctx context.Context, c sqltable.Conn, table string) (time.Time, error) {
	var now int64
	err := sqltable.First(ctx, c, "SELECT "+s.Dialect.Milliseconds(s.Dialect.Quote("now"))+" FROM "+s.Dialect.Quote(table), &now)
	return time.UnixMilli(now).UTC(), err
}

// SetClock writes the table of a clock. If views read it, that must be the write of a [Tick].
func (s Store) SetClock(ctx context.Context, c sqltable.Conn, table string, at time.Time) error {
	text := at.UTC().Format("2006-01-02 15:04:05.000")
	if s.Dialect == sqldialect.PostgreSQL {
		text += "Z"
	}
	conflict := s.Dialect.OrUpdate("id")
	return sqltable.ExecAll(ctx, c, fmt.Sprintf("INSERT INTO %s (id, %s) VALUES (1, '%s') %s %[2]s = '%[3]s'", s.Dialect.Quote(table), s.Dialect.Quote("now"), text, conflict))
}

// Interval returns how often the clock of a plan advances.
func Interval(plan *ivm.Plan) time.Duration {
	return time.Duration(max(plan.TickSeconds, 1)) * time.Second
}

// LastTick returns the time that the clock of a plan should have at some moment: the last multiple
// of its interval. So an interval that divides a day has a tick at midnight UTC.
func LastTick(plan *ivm.Plan, now time.Time) time.Time {
	return now.Truncate(Interval(plan))
}

// Tick returns the keys of a batch that changes only the clock of a plan.
func Tick(d sqldialect.Dialect, plan *ivm.Plan) Keys {
	return &Changes{Dialect: d, tables: []string{plan.Clock()}}
}
