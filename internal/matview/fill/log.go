package fill

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// changeLog is a table that gets the rows of another one before and after each batch has changed them.
type changeLog struct {
	dialect sqldialect.Dialect
	name    string
	table   ivm.Table
	columns []string // all that a copy of the table needs
}

// selected returns the columns of the table, which has the alias t.
func (l changeLog) selected() string {
	return "t." + strings.Join(l.dialect.QuoteAll(l.columns), ", t.")
}

// create returns the statements that create the log.
func (l changeLog) create() []string {
	name := l.dialect.Quote(l.name)
	rows := l.selected() + " FROM " + l.dialect.Quote(l.table.Name) + " AS t LIMIT 0"
	if l.dialect == sqldialect.MySQL {
		own := "waltz_batch bigint NOT NULL, waltz_id bigint unsigned NOT NULL, PRIMARY KEY (waltz_batch, waltz_id)"
		return []string{fmt.Sprintf("CREATE TABLE %s (%s) ENGINE=InnoDB AS SELECT 0 AS waltz_batch, 0 AS waltz_id, %s", name, own, rows)}
	}
	table := "TABLE " + name
	if l.dialect == sqldialect.PostgreSQL {
		table = "UNLOGGED " + table + unvacuumed
	}
	return []string{
		fmt.Sprintf("CREATE %s AS SELECT CAST(0 AS bigint) AS waltz_batch, %s", table, rows),
		fmt.Sprintf("CREATE INDEX %s ON %s (waltz_batch)", l.dialect.Quote(l.name+"_batch"), name),
	}
}

// feeds returns the statements with which a batch counts in the table of a job, and writes the log.
// Only the first table of a batch changes the count.
func (l changeLog) feeds(job string) (all []ivm.Feed) {
	counter := l.dialect.Quote(job)
	var match []string
	for i, column := range l.table.Key[:l.table.Named] {
		match = append(match, fmt.Sprintf("t.%s = k.k%d", l.dialect.Quote(column), i+1))
	}
	table := l.dialect.Quote(l.table.Name)
	own := fmt.Sprintf("(SELECT n FROM %s WHERE id = %d)", counter, rowCount)
	var join string
	switch on := strings.Join(match, " AND "); l.dialect {
	case sqldialect.PostgreSQL:
		join = "JOIN LATERAL (SELECT * FROM " + table + " AS t WHERE " + on + " OFFSET 0) AS t ON true"
	case sqldialect.MySQL:
		own += ", UUID_SHORT()"
		join = "STRAIGHT_JOIN " + table + " AS t FORCE INDEX (PRIMARY) ON " + on
	default:
		join = "CROSS JOIN " + table + " AS t ON " + on
	}
	insert := fmt.Sprintf("INSERT INTO %s SELECT %s, %s FROM %s AS k %s", l.dialect.Quote(l.name), own, l.selected(), ivm.KeysOf(l.table.Name), join)
	for odd, after := range []bool{false, true} {
		count := fmt.Sprintf("UPDATE %s SET n = n + 1 WHERE id = %d AND n %% 2 = %d", counter, rowCount, odd)
		all = append(all, ivm.Feed{On: l.table.Name, After: after, SQL: ivm.SQL(count)}, ivm.Feed{On: l.table.Name, After: after, SQL: ivm.SQL(insert)})
	}
	return all
}

// span is the part of the logs above one count, and up to another. It implements [upkeep.Keys].
type span struct {
	logs     map[string]changeLog // by table
	from, to int64
	tables   []string // those that have changes in it
	full     bool     // it was cut because of its size
}

// nextSpan returns the part of the logs that the copies lack, cut after the batch that has the row
// with some number in one of them. With 0 rows, it is not cut.
func (j *Job) nextSpan(ctx context.Context, c sqltable.Conn, rows int) (s *span, err error) {
	s = &span{logs: j.logs}
	s.from, err = j.number(ctx, c, rowDone)
	if err != nil {
		return nil, err
	}
	s.to, err = j.number(ctx, c, rowCount)
	if err != nil {
		return nil, err
	}
	j.behind = (s.to - s.from) / 2
	countAt := func(table string, row int) (int64, error) {
		n := s.to + 1
		query := fmt.Sprintf("SELECT waltz_batch FROM %s WHERE waltz_batch > %d ORDER BY waltz_batch LIMIT 1 OFFSET %d", j.Dialect.Quote(j.logs[table].name), s.from, row)
		err := sqltable.First(ctx, c, query, &n)
		return n + n%2, err
	}
	first := map[string]int64{}
	for table := range j.logs {
		first[table], err = countAt(table, 0)
		if err != nil {
			return nil, err
		}
		if rows == 0 || first[table] > s.to {
			continue
		}
		cut, err := countAt(table, rows)
		if err != nil {
			return nil, err
		}
		if cut < s.to {
			s.to = cut
			s.full = true
		}
	}
	s.tables = slices.DeleteFunc(slices.Sorted(maps.Keys(first)), func(table string) bool { return first[table] > s.to })
	return s, nil
}

// Tables implements [upkeep.Keys].
func (s *span) Tables() []string { return s.tables }

// Fill implements [upkeep.Keys].
func (s *span) Fill(statement ivm.SQL, number int64, _ bool) (query string, args []any) {
	return statement.Fill(func(h ivm.Hole, name string) string {
		if h == ivm.Batch {
			return strconv.FormatInt(number, 10)
		}
		return s.keys(name)
	}), nil
}

// rows returns FROM and WHERE for the rows of a log in the span.
func (s *span) rows(l changeLog) string {
	return fmt.Sprintf(" FROM %s WHERE waltz_batch > %d AND waltz_batch <= %d", l.dialect.Quote(l.name), s.from, s.to)
}

// keys returns the subquery for a hole with keys. MySQL computes the inner one only once.
func (s *span) keys(hole string) string {
	table, references := upkeep.ParseHole(hole)
	l := s.logs[table]
	var columns []string
	for i, column := range l.table.Key[:l.table.Named] {
		columns = append(columns, fmt.Sprintf("%s AS k%d", l.dialect.Quote(column), i+1))
	}
	query := "SELECT * FROM (SELECT DISTINCT " + strings.Join(columns, ", ") + s.rows(l) + ") AS k WHERE 1 = 1"
	for _, r := range references {
		key := xslices.Join(r.Columns, ", ", func(column int) string { return fmt.Sprint("k.k", column+1) })
		query += " AND (" + key + ") NOT IN " + s.keys(r.Table)
	}
	return "(" + query + ")"
}

// numbered returns a FROM with the rows of a log in the span as t. The latest row of each key has the
// waltz_age 1.
func (s *span) numbered(l changeLog) string {
	const age = "row_number() OVER (PARTITION BY %s ORDER BY waltz_batch DESC) AS waltz_age%s"
	if l.dialect != sqldialect.MySQL {
		return fmt.Sprintf("(SELECT *, "+age+") AS t", l.dialect.List(l.table.Key...), s.rows(l))
	}
	// MySQL sorts only by the beginning of a string, and can't sort large rows.
	key := l.dialect.QuoteAll(l.table.Key)
	for i, t := range l.table.KeyTypes() {
		if t.Kind == schema.Text || t.Kind == schema.Bytes {
			key[i] = "SHA2(" + key[i] + ", 256)"
		}
	}
	numbers := fmt.Sprintf("SELECT waltz_batch, waltz_id, "+age, strings.Join(key, ", "), s.rows(l))
	return fmt.Sprintf("(%s) AS n STRAIGHT_JOIN %s AS t ON t.waltz_batch = n.waltz_batch AND t.waltz_id = n.waltz_id", numbers, l.dialect.Quote(l.name))
}

// apply writes the last state of each changed row to the copies.
func (s *span) apply(ctx context.Context, c sqltable.Conn, to copies) error {
	for _, table := range s.tables {
		l := s.logs[table]
		target := l.dialect.Quote(to[table])
		key := l.dialect.List(l.table.Key...)
		remove := fmt.Sprintf("DELETE FROM %s WHERE (%s) IN (SELECT %[2]s%s)", target, key, s.rows(l))
		if l.dialect == sqldialect.MySQL { // it would read the whole table
			match := xslices.Join(l.dialect.QuoteAll(l.table.Key), " AND ", func(column string) string { return "t." + column + " = k." + column })
			remove = fmt.Sprintf("DELETE t FROM (SELECT DISTINCT %s%s) AS k STRAIGHT_JOIN %s AS t FORCE INDEX (PRIMARY) ON %s", key, s.rows(l), target, match)
		}
		insert := fmt.Sprintf("INSERT INTO %s (%s) SELECT %s FROM %s", target, l.dialect.List(l.columns...), l.selected(), s.numbered(l))
		insert += " WHERE waltz_age = 1 AND t.waltz_batch % 2 = 0"
		if err := sqltable.ExecAll(ctx, c, remove, insert); err != nil {
			return fmt.Errorf("write the copy of table %s: %w", table, err)
		}
	}
	return nil
}
