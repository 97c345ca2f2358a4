package crosscheck

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// View is a view of the target.
type View struct {
	Name         string
	Materialized bool
	Select       string // as the user wrote it, with a WITH clause for the views that it reads
	Clock        string // the table with the present of the materialized views, if it reads one that has a clock
}

// View compares what the readers of a view get with the result of its SELECT on the source.
func (s *Session) View(ctx context.Context, v View) (Result, error) {
	out, err := s.view(ctx, v)
	failure, is := errors.AsType[*readError](err)
	if !is {
		return out, err
	}
	if failure.side == "source" && refused(err) {
		out.NotChecked = fmt.Sprintf("the source can't run its SELECT (%v)", failure.err)
		return out, nil
	}
	if fault, _ := sqldb.Fault(s.o.Dialect, failure.err); failure.side == "target" && fault.Class == driver.ClassData {
		out.Wrong = []string{fmt.Sprintf("the source has a result, but readers get an error (%v)", failure.err)}
		return out, nil
	}
	return out, err
}

// refused reports whether an error of the source is due to the query. The classes are: unsupported feature,
// cardinality, data, and syntax or access.
func refused(err error) bool {
	return slices.ContainsFunc([]string{"0A", "21", "22", "42"}, func(class string) bool { return strings.HasPrefix(sqltable.SQLState(err), class) })
}

func (s *Session) view(ctx context.Context, v View) (out Result, err error) {
	traits := verify.TraitsOf(v.Select)
	if traits.Present {
		now, err := s.present(ctx, v)
		if err != nil {
			return out, err
		}
		_, v.Select = verify.At(postgres, v.Select, now)
	}
	source := s.inSource(v.Select)
	target := s.inTarget("SELECT * FROM " + s.o.Dialect.Quote(v.Name))
	types, err := source.describe(ctx)
	if err != nil {
		return out, err
	}
	stored, err := target.describe(ctx)
	if err != nil {
		return out, err
	}
	if len(stored) != len(types) {
		out.Wrong = []string{fmt.Sprintf("it has %d columns, and its SELECT has %d", len(stored), len(types))}
		return out, nil
	}
	c := s.newComparison("view " + v.Name)
	for _, t := range types {
		c.columns = append(c.columns, column{name: t.Name(), kind: kinds[t.DatabaseTypeName()]})
	}
	same, rows, err := c.Same(ctx, c.rows(ctx, target), c.rows(ctx, source))
	out.Rows = int(rows)
	if same || err != nil {
		return out, err
	}
	if err := c.findPrecisions(ctx, target, types, traits); err != nil {
		return out, err
	}
	err = c.judge(ctx, source, target, &out)
	switch {
	case len(out.Wrong) == 0:
	case !v.Materialized && traits.Volatile:
		out.Doubt = "the SELECT may have another result each time"
	case !v.Materialized && traits.Present && (s.o.Dialect != postgres || v.Clock != ""):
		out.Doubt = "the SELECT reads the time, which is not the same in both databases"
	}
	return out, err
}

// present returns the time that is the present for a view.
func (s *Session) present(ctx context.Context, v View) (now time.Time, err error) {
	switch {
	case v.Clock != "":
		return verify.Clock(ctx, s.Target, s.o.Dialect, v.Clock)
	case s.o.Dialect == postgres:
		err = s.Target.QueryRowContext(ctx, "SELECT now()").Scan(&now)
		return now, err
	}
	return time.Now(), nil
}

// longFraction finds a decimal that a mirror may have rounded to its 30 digits after the point.
var longFraction = regexp.MustCompile(`^-?\d+\.\d{25,}[1-9]`)

// findPrecisions decides how exact the columns must be. SQLite and MySQL may compute with floating-point numbers
// where the source has decimals, and in SQLite only the values show that.
func (c *comparison) findPrecisions(ctx context.Context, target side, types []*sql.ColumnType, traits verify.Traits) (err error) {
	floats := make([]bool, len(types))
	cut := make([]bool, len(types))
	if target.dialect != postgres {
		note := func(i int, value any) schema.Value {
			_, is := value.(float64)
			floats[i] = floats[i] || is
			cut[i] = cut[i] || longFraction.MatchString(textOf(value))
			return schema.Null
		}
		err = target.each(ctx, len(types), note, func(rowdiff.Row) error { return nil })
	}
	collated := slices.ContainsFunc(c.o.Mirrors, func(m Mirror) bool {
		return slices.ContainsFunc(m.Columns, func(c *capture.Column) bool { return c.Type.Collation != nil && c.Type.Collation.Nondeterministic })
	})
	for i, t := range types {
		c.columns[i].precision = precisionOf(t.DatabaseTypeName(), floats[i], traits.Divides || cut[i], collated)
	}
	return err
}

// judge decides about a view whose texts are not those of its SELECT.
func (c *comparison) judge(ctx context.Context, source, target side, out *Result) error {
	remote := verify.Remote{Select: source.query, Rows: out.Rows, Tables: c.tables()}
	for _, column := range c.columns {
		remote.Columns = append(remote.Columns, column.name)
		remote.Precisions = append(remote.Precisions, column.precision)
	}
	remote.Unequal = func(ctx context.Context, query string, do func(int, []sql.NullString)) error {
		return c.unequal(ctx, c.inSource(query), target, do)
	}
	return attempt(ctx, c.source, postgres, func() (err error) {
		out.Result, err = verify.CompareRemote(ctx, c.source, remote)
		return err
	})
}

// tables returns the mirrored columns of the source's tables, by the names that a SELECT can use.
func (s *Session) tables() map[string][]string {
	all := map[string][]string{}
	for _, m := range s.o.Mirrors {
		all[m.Table.String()] = m.names()
	}
	for _, schema := range slices.Backward(s.o.Database.SearchPath) {
		for _, m := range s.o.Mirrors {
			if m.Table.Schema == schema {
				all[m.Table.Name] = m.names()
			}
		}
	}
	return all
}
