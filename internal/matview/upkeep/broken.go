package upkeep

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Failure says why a view is broken.
type Failure struct {
	Reason string // the database's code and text, without values of rows
	Since  time.Time
}

// Broken has the failures of broken views, by their results.
type Broken map[string]Failure

// Skips reports whether all views of a step are broken.
func (b Broken) Skips(s *ivm.Step) bool {
	if len(b) == 0 || len(s.Results) == 0 {
		return false
	}
	for _, result := range s.Results {
		if _, broken := b[result]; !broken {
			return false
		}
	}
	return true
}

// reasonMax is the largest number of characters in a reason.
const reasonMax = 400

// Add adds the views that an error breaks, and reports whether there are any.
func (b Broken) Add(err error) bool {
	e, is := errors.AsType[*ViewError](err)
	if !is || e.fault.Code == "" || e.fault.Class != driver.ClassData || len(e.step.Results) == 0 {
		return false
	}
	reason := fmt.Sprintf("%.*s", reasonMax, strings.TrimSpace(e.fault.Code+" "+e.fault.Text))
	for _, result := range e.step.Results {
		if _, known := b[result]; !known {
			b[result] = Failure{Reason: reason, Since: time.Now()}
		}
	}
	return true
}

func (s Store) brokenName() string { return s.StepPrefix() + "_broken" }

// brokenColumn is always 1. MySQL's error for the readers shows its name.
const brokenColumn = "materialized_view_is_broken"

func (s Store) brokenTable() Table {
	columns := fmt.Sprintf("result varchar(64) PRIMARY KEY, reason varchar(%d) NOT NULL, since bigint NOT NULL, %s bigint NOT NULL", reasonMax, brokenColumn)
	return Table{Name: s.brokenName(), Column: "reason", Create: []string{s.Create(s.brokenName(), columns)}}
}

// Broken returns the broken views. The stored plan must isolate failures.
func (s Store) Broken(ctx context.Context, c sqltable.Conn) (Broken, error) {
	all := Broken{}
	var result, reason string
	var since int64
	query := "SELECT result, reason, since FROM " + s.Dialect.Quote(s.brokenName())
	err := sqltable.Each(ctx, c, query, nil, []any{&result, &reason, &since}, func() {
		all[result] = Failure{Reason: reason, Since: time.UnixMilli(since).UTC()}
	})
	return all, err
}

// BrokenIn is like [Store.Broken], for any stored plan, which may be nil. It omits the views of other plans.
func (s Store) BrokenIn(ctx context.Context, c sqltable.Conn, stored *ivm.Plan) (Broken, error) {
	if !stored.Isolates() {
		return Broken{}, nil
	}
	broken, err := s.Broken(ctx, c)
	maps.DeleteFunc(broken, func(result string, _ Failure) bool { return stored.Step(result) == nil })
	return broken, err
}

// Mark stores views as broken. One that is broken already keeps its time.
func (s Store) Mark(ctx context.Context, c sqltable.Conn, broken Broken) error {
	conflict := s.Dialect.OrUpdate("result")
	for _, result := range slices.Sorted(maps.Keys(broken)) {
		f := broken[result]
		statement := fmt.Sprintf("INSERT INTO %s (result, reason, since, %s) VALUES ('%s', %s, %d, 1) %s reason = %[4]s",
			s.Dialect.Quote(s.brokenName()), brokenColumn, result, s.Dialect.QuoteText(f.Reason), f.Since.UnixMilli(), conflict)
		if err := sqltable.ExecAll(ctx, c, statement); err != nil {
			return err
		}
	}
	return nil
}

// Unmark stores that the views with some results are not broken.
func (s Store) Unmark(ctx context.Context, c sqltable.Conn, results []string) error {
	return sqltable.ExecAll(ctx, c, fmt.Sprintf("DELETE FROM %s WHERE result IN ('%s')", s.Dialect.Quote(s.brokenName()), strings.Join(results, "', '")))
}

// forgetRemoved removes the failures of views that a plan no longer has.
func (s Store) forgetRemoved(ctx context.Context, c sqltable.Conn, plan *ivm.Plan) error {
	if s.FailuresInUse || !plan.Isolates() {
		return nil
	}
	broken, err := s.Broken(ctx, c)
	if err != nil {
		return err
	}
	removed := slices.DeleteFunc(slices.Collect(maps.Keys(broken)), func(result string) bool { return plan.Step(result) != nil })
	if len(removed) == 0 {
		return nil
	}
	return s.Unmark(ctx, c, removed)
}

// Select returns the SELECT for the readers of a view. If the plan isolates failures, it fails while
// the view is broken.
func (s Store) Select(v *ivm.View) string {
	if v.Result == "" {
		return v.Select
	}
	// SQL has no portable way to raise an error. These expressions fail with a text that says why.
	// They come first in a join, where a database would evaluate a condition only for rows that it finds.
	message := fmt.Sprintf("'materialized view %s is broken: ' || b.reason", v.Name)
	row := fmt.Sprintf("FROM %s AS b WHERE b.result = '%s'", s.Dialect.Quote(s.brokenName()), v.Result)
	if s.Outdated != "" { // LIMIT keeps the expression that fails out of the subquery
		row = fmt.Sprintf("FROM (SELECT b.reason, b.%s %s UNION ALL %s LIMIT 1) AS b WHERE 1 = 1", brokenColumn, row, s.Outdated)
	}
	result := s.Dialect.Quote(v.Result) + " AS " + ivm.ResultAlias
	var guarded string
	switch s.Dialect {
	case sqldialect.PostgreSQL:
		guarded = fmt.Sprintf("%s WHERE (SELECT CAST(%s AS integer) %s) IS NULL", result, message, row)
	case sqldialect.MySQL:
		guarded = fmt.Sprintf("(SELECT max(9223372036854775807 + b.%s) AS n %s) AS guard STRAIGHT_JOIN %s WHERE guard.n IS NULL", brokenColumn, row, result)
	default:
		guarded = fmt.Sprintf("(SELECT count(*) %s AND json_extract('0', %s) IS NULL) AS guard CROSS JOIN %s", row, message, result)
	}
	return v.SelectFrom(guarded)
}
