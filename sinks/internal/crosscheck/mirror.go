package crosscheck

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Mirror is the copy of some columns of a table.
type Mirror struct {
	Table   capture.TableName
	Columns []*capture.Column // with the key first
	Keys    int               // the number of columns in the key
	Stored  string            // the target's query for these columns
}

func (m *Mirror) names() []string {
	return xslices.Map(m.Columns, func(c *capture.Column) string { return c.Name })
}

// Result is the verdict on a mirror or a view.
type Result struct {
	verify.Result
	Rows int    // in the target
	Note string // what else to know

	// Doubt is set if the rows in Wrong are no proof. It says why.
	Doubt string
}

// Mirror compares a mirror with its table. Every value must be the same.
func (s *Session) Mirror(ctx context.Context, m *Mirror) (out Result, err error) {
	list := postgres.QuoteAll(m.names())
	for i, c := range m.Columns {
		if s.o.Dialect != postgres && c.Type.Name == "numeric" && !c.Type.Array { // the mirror has no more digits
			list[i] = fmt.Sprintf("round(%s, 30) AS %[1]s", list[i])
		}
	}
	source := s.inSource("SELECT " + strings.Join(list, ", ") + " FROM " + pgsource.Quote(m.Table))
	target := s.inTarget(m.Stored)
	types, err := source.describe(ctx)
	if err != nil {
		return out, err
	}
	c := s.newComparison("table " + m.Table.String())
	c.Keys, c.ShowValues = m.Keys, true
	for _, t := range types {
		k := kinds[t.DatabaseTypeName()]
		if s.o.Dialect == postgres || k == asJSON {
			k = asText
		}
		c.columns = append(c.columns, column{name: t.Name(), kind: k})
		c.Columns = append(c.Columns, sqltable.Column{Name: t.Name(), Type: shownAs(t.DatabaseTypeName())})
	}

	got, want := c.rows(ctx, target), c.rows(ctx, source)
	same, rows, err := c.Same(ctx, got, want)
	out.Rows = int(rows)
	if same || err != nil {
		return out, err
	}

	var result rowdiff.Result
	_, err = c.Compare(ctx, got, want, result.Add)
	out.Wrong = result.Lines()
	out.Note = result.String() + "; waltz sink rebuild copies the tables again"
	return out, err
}

// shownAs returns the type with which a difference shows the values of a PostgreSQL type. All but numbers get quotes.
func shownAs(typ string) schema.Type {
	if kinds[typ] == asDecimal {
		return schema.Type{}
	}
	return schema.Type{Kind: schema.Text}
}
