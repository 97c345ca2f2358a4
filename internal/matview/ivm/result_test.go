package ivm

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// requireReadBack checks that the parsers find what the compiler has put into the queries of each view.
func requireReadBack(t *testing.T, c *Catalog, plan *Plan) {
	for _, v := range plan.Views {
		s := ParseSelect(c.Dialect, c.Prefix, v.Select)
		require.Equal(t, plan.Result(v.Name), s.Step, v.Select)
		require.Len(t, s.Outputs, len(v.Columns), v.Select)
		require.Equal(t, v.outputs, commas(mapped(s.Outputs, func(o Output) string { return o.SQL })))
		require.Equal(t, v.order != "", len(s.Order) > 0, v.Select)
		if len(v.Changes) > 0 {
			columns, key := v.ParseChanges(c.Dialect, s.Step)
			require.Equal(t, s.Outputs, columns)
			require.Len(t, key, v.Keys)
		}
		require.Zero(t, ParseSelect(c.Dialect, "other", v.Select))
	}
}

func TestTheOrderOfAViewIsReadBack(t *testing.T) {
	for d, nulls := range map[sqldialect.Dialect]string{sqldialect.SQLite: "FIRST", sqldialect.PostgreSQL: "LAST", sqldialect.MySQL: ""} {
		query := "SELECT name, score, 'a, b AS c FROM d ORDER BY e' AS note FROM customers ORDER BY name, score DESC"
		if nulls != "" {
			query += " NULLS " + nulls
		}
		c := shop(d, query)
		plan, problems := Compile(c)
		require.Empty(t, problems)
		requireReadBack(t, c, plan)
		s := ParseSelect(d, c.Prefix, plan.Views[0].Select)
		require.Equal(t, []plain.Sort{{Expression: s.Outputs[0].Expression}, {Expression: s.Outputs[1].Expression, Descending: true, Nulls: nulls}}, s.Order)
	}
}
