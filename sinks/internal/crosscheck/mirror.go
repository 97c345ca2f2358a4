package crosscheck

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/matview/verify"
)

// wrongMax is the largest number of differing rows that are described.
const wrongMax = 20

// Mirror is the copy of some columns of a table.
type Mirror struct {
	Table   capture.TableName
	Columns []*capture.Column // with the key first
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
	c := &comparison{Session: s, subject: "table " + m.Table.String()}
	for _, t := range types {
		k := kinds[t.DatabaseTypeName()]
		if s.o.Dialect == postgres || k == asJSON {
			k = asText
		}
		c.columns = append(c.columns, column{name: t.Name(), kind: k})
	}
	var same bool
	same, out.Rows, err = c.same(ctx, source, target)
	if same || err != nil {
		return out, err
	}
	var extra, missing int
	err = c.unequal(ctx, source, target, func(times int, cells []sql.NullString) {
		extra += max(0, times)
		missing += max(0, -times)
		verdict := " is missing"
		if times > 0 {
			verdict = " is not in the source"
		}
		if len(out.Wrong) < wrongMax {
			out.Wrong = append(out.Wrong, "row "+c.describe(cells)+verdict)
		}
	})
	out.Note = fmt.Sprintf("rows only in the mirror: %d, only in the source: %d; waltz sink rebuild copies the tables again", extra, missing)
	return out, err
}

func (c *comparison) describe(cells []sql.NullString) string {
	all := make([]string, len(cells))
	for i, cell := range cells {
		all[i] = c.columns[i].name + " null"
		if cell.Valid {
			all[i] = c.columns[i].name + " " + cell.String
		}
	}
	return strings.Join(all, ", ")
}
