package fill

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// copies has the names of a job's copies, by those of their originals.
type copies map[string]string

// of returns the name under which a job has a table.
func (c copies) of(table string) string {
	if name, has := c[table]; has {
		return name
	}
	return table
}

// redirect returns steps whose statements use the copies. The steps keep their names. prefix is that
// of the steps and the clock.
func (c copies) redirect(d sqldialect.Dialect, prefix string, steps []*ivm.Step) []*ivm.Step {
	replace := func(s ivm.SQL) ivm.SQL {
		for original, name := range c {
			if strings.HasPrefix(original, prefix) {
				s = ivm.SQL(strings.ReplaceAll(string(s), d.Quote(original), d.Quote(name)))
			} else {
				s = s.Reading(d.Quote(original), d.Quote(name))
			}
		}
		return s
	}
	var all []*ivm.Step
	for _, s := range steps {
		own := *s
		own.Fill = string(replace(ivm.SQL(s.Fill)))
		own.Clear = replace(s.Clear)
		own.Merge = nil
		for _, statement := range s.Merge {
			own.Merge = append(own.Merge, replace(statement))
		}
		own.Feeds = nil
		for _, f := range s.Feeds {
			f.SQL = replace(f.SQL)
			own.Feeds = append(own.Feeds, f)
		}
		all = append(all, &own)
	}
	return all
}

// createCopies creates the copies without rows. They have the indexes of their originals.
func (j *Job) createCopies(ctx context.Context) error {
	for _, original := range slices.Sorted(maps.Keys(j.copies)) {
		statements, err := j.like(ctx, original, j.copies[original])
		if err != nil {
			return err
		}
		if err := j.private(ctx, j.restricted(statements, original, j.copies[original])...); err != nil {
			return fmt.Errorf("create a copy of table %s: %w", original, err)
		}
	}
	return nil
}

// unvacuumed is the option for a job's large tables on PostgreSQL. A DROP TABLE that gives way to other
// transactions would have to wait for the end of a vacuum.
const unvacuumed = " WITH (autovacuum_enabled = false)"

func (j *Job) like(ctx context.Context, original, name string) ([]string, error) {
	from := j.Dialect.Quote(original)
	to := j.Dialect.Quote(name)
	switch j.Dialect {
	case sqldialect.PostgreSQL:
		return []string{fmt.Sprintf("CREATE UNLOGGED TABLE %s (LIKE %s INCLUDING INDEXES)%s", to, from, unvacuumed)}, nil
	case sqldialect.MySQL:
		return []string{fmt.Sprintf("CREATE TABLE %s LIKE %s", to, from)}, nil
	}
	// A temporary table is in a file of its own, so writing it keeps no batch waiting.
	rows, err := sqltable.Strings(ctx, sqltable.Standard(j.conn), 2,
		"SELECT type, sql FROM sqlite_schema WHERE tbl_name = ? AND type IN ('table', 'index') AND sql IS NOT NULL ORDER BY type DESC", original)
	var statements []string
	for i, row := range rows {
		head, rest, _ := strings.Cut(row[1], "(")
		switch index := j.Dialect.Quote(fmt.Sprint(name, "_", i)); {
		case row[0] == "table":
			head = "CREATE TEMP TABLE " + to
		case strings.HasPrefix(head, "CREATE UNIQUE"):
			head = "CREATE UNIQUE INDEX " + index + " ON " + to
		default:
			head = "CREATE INDEX " + index + " ON " + to
		}
		statements = append(statements, head+" ("+rest)
	}
	return statements, err
}

// copyRows copies the tables. Each copy has the state of another moment.
func (j *Job) copyRows(ctx context.Context) error {
	originals := slices.Sorted(maps.Keys(j.logs))
	if clock := j.Plan.Clock(); j.copies[clock] != "" {
		originals = append(originals, clock)
	}
	for i, original := range originals {
		stop := j.report("copying tables for a materialized view", "view", j.views(), "table", i+1, "of", len(originals))
		columns := j.Dialect.List("id", "now")
		if l, logged := j.logs[original]; logged {
			columns = j.Dialect.List(l.columns...)
		}
		err := j.private(ctx, fmt.Sprintf("INSERT INTO %s (%s) SELECT %[2]s FROM %s", j.Dialect.Quote(j.copies[original]), columns, j.Dialect.Quote(original)))
		stop()
		if err != nil {
			return fmt.Errorf("copy table %s: %w", original, err)
		}
	}
	return nil
}

// computeStep fills a step from the copies. s has been redirected.
func (j *Job) computeStep(ctx context.Context, s *ivm.Step) error {
	name := j.copies.of(s.Name)
	if name != s.Name {
		return j.private(ctx, s.Fill)
	}
	if err := j.empty(ctx, name, j.writeSteps); err != nil {
		return err
	}
	if j.Dialect != sqldialect.SQLite {
		return j.writeSteps(ctx, func(tx *sql.Tx) error { return sqltable.ExecAll(ctx, sqltable.Standard(tx), s.Fill) })
	}
	step := j.Dialect.Quote(name)
	staged := j.Dialect.Quote(j.name + "_staged")
	defer func() { _ = sqltable.ExecAll(ctx, sqltable.Standard(j.conn), "DROP TABLE "+staged) }() // the next CREATE would fail
	err := j.private(ctx, "CREATE TEMP TABLE "+staged+" AS SELECT * FROM "+step+" LIMIT 0", strings.Replace(s.Fill, step, staged, 1))
	if err != nil {
		return err
	}
	return inSlices(ctx, j.writeSteps, func(done int64, rows int) string {
		return fmt.Sprintf("INSERT INTO %s SELECT * FROM %s WHERE _rowid_ > %d AND _rowid_ <= %d", step, staged, done, done+int64(rows))
	})
}
