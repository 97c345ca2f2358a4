package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/extsort"
	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// sortBytesMax limits the memory for the rows of a table.
const sortBytesMax = 64 << 20

// The rows of both databases are sorted together, as records of this form:
//
//	key, endOfKey, side, values
//
// So the order does not depend on a collation, and the rows with one key follow each other. Values are quoted, so
// they contain neither separator.
const (
	endOfKey   = "\x00"
	endOfValue = "\x01"
)

// The sides of a record.
const (
	liveSide = iota
	scratchSide
)

// compare compares one table of the live snapshot with the scratch database.
func (v *verification) compare(ctx context.Context, live, scratch sqltable.Handle, t table) (_ Table, err error) {
	out := Table{Name: t.title, Differences: []string{}}
	columns, err := v.catalog(live).Columns(ctx, t.live.Schema, t.live.Name)
	if err != nil {
		return out, err
	}
	if len(columns) == 0 {
		out.Differences = append(out.Differences, "the live database lacks this table")
		return out, nil
	}
	for _, name := range t.columns {
		if !slices.ContainsFunc(columns, func(c sqlcatalog.Column) bool { return c.Name == name }) {
			out.Differences = append(out.Differences, "the live table lacks the column "+name)
			return out, nil
		}
	}
	for _, c := range columns {
		if !slices.Contains(t.columns, c.Name) {
			out.Unchecked = append(out.Unchecked, c.Name)
		}
	}

	sorter := &extsort.Sorter{BytesMax: membudget.Fit(sortBytesMax)}
	defer func() { err = errors.Join(err, sorter.Close()) }()
	if err := v.addRows(ctx, sorter, live, t, t.live, liveSide); err != nil {
		return out, err
	}
	if err := v.addRows(ctx, sorter, scratch, t, t.scratch, scratchSide); err != nil {
		return out, err
	}

	var g group
	err = sorter.Each(func(record string) error {
		key, rest, _ := strings.Cut(record, endOfKey)
		if key != g.key {
			out.add(t, g)
			g = group{key: key}
		}
		g.rows[rest[0]]++
		g.values[rest[0]] = rest[1:]
		return ctx.Err()
	})
	out.add(t, g)
	return out, err
}

func (v *verification) addRows(ctx context.Context, sorter *extsort.Sorter, db sqltable.Handle, t table, name sqlcatalog.TableName, side byte) error {
	query := "SELECT " + v.dialect.List(t.columns...) + " FROM " + v.dialect.Quote(name.Schema) + "." + v.dialect.Quote(name.Name)
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()

	values, into := make([]any, len(t.columns)), make([]any, len(t.columns))
	for i := range into {
		into[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		if err := sorter.Add(t.record(values, side)); err != nil {
			return err
		}
	}
	return rows.Err()
}

func (t table) record(values []any, side byte) string {
	var key, others []string
	for i, column := range t.columns {
		if slices.Contains(t.key, column) {
			key = append(key, literal(values[i]))
		} else {
			others = append(others, literal(values[i]))
		}
	}
	return strings.Join(key, endOfValue) + endOfKey + string(rune(side)) + strings.Join(others, endOfValue)
}

// literal writes a value so that only equal values look the same, and no text can disturb a terminal.
func literal(value any) string {
	switch v := value.(type) {
	case nil:
		return "NULL"
	case []byte:
		return strconv.Quote(string(v))
	case string:
		return strconv.Quote(v)
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	}
	return fmt.Sprint(value)
}

// group has the rows with one key, by side. Several rows of one side are equal.
type group struct {
	key    string
	rows   [2]int64
	values [2]string
}

// add counts the rows of a group, and describes the first differences.
func (out *Table) add(t table, g group) {
	out.Rows += g.rows[liveSide]

	var difference string
	switch surplus := g.rows[liveSide] - g.rows[scratchSide]; {
	case surplus > 0:
		out.Surplus += surplus
		difference = "does not follow from the log"
	case surplus < 0:
		out.Missing -= surplus
		difference = "is missing"
	case g.values[liveSide] != g.values[scratchSide]:
		out.Different++
		difference = t.changes(g)
	}

	if difference != "" && len(out.Differences) < DifferencesMax {
		var key []string
		for i, value := range strings.Split(g.key, endOfValue) {
			key = append(key, t.key[i]+"="+shortened(value))
		}
		out.Differences = append(out.Differences, "row ("+strings.Join(key, ", ")+") "+difference)
	}
}

// changes describes the columns in which the two rows of a group differ.
func (t table) changes(g group) string {
	columns := slices.DeleteFunc(slices.Clone(t.columns), func(name string) bool { return slices.Contains(t.key, name) })
	has, want := strings.Split(g.values[liveSide], endOfValue), strings.Split(g.values[scratchSide], endOfValue)

	var all []string
	for i, column := range columns {
		if has[i] != want[i] {
			all = append(all, fmt.Sprintf("%s=%s instead of %s", column, shortened(has[i]), shortened(want[i])))
		}
	}
	return "has " + strings.Join(all, ", ")
}

// shownMax limits a value in a difference, in characters.
const shownMax = 100

func shortened(value string) string {
	if short := fmt.Sprintf("%.*s", shownMax, value); len(short) < len(value) {
		return short + "…"
	}
	return value
}
