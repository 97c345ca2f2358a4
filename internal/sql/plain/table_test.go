package plain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestTheSelectOfATableIsReadBack(t *testing.T) {
	for _, d := range []sqldialect.Dialect{sqldialect.SQLite, sqldialect.PostgreSQL, sqldialect.MySQL} {
		names := d.QuoteAll([]string{"from", "price", "n"})
		price := AsNumber(d, names[1], &schema.Type{Kind: schema.Decimal, Digits: 12, Scale: 2})
		outputs := []string{names[0], price + " AS " + names[1], "coalesce(sum(" + names[2] + "), 0) AS " + names[2]}
		for _, key := range []string{"", d.List("from", "price")} {
			written := TableSelect{outputs, d.Quote("order__v1"), key}
			read := ParseTableSelect(d, written.String())
			require.Equal(t, written, read)
			for i, name := range names {
				require.Equal(t, name, read.Column(i))
				require.Equal(t, d == sqldialect.SQLite && i == 1, read.Converts(d, i))
			}
		}
	}
}

func TestAViewIsReadBackFromItsStatement(t *testing.T) {
	v := View{"as", "-- CREATE VIEW a AS b\nSELECT 1 AS n "}
	for _, d := range []sqldialect.Dialect{sqldialect.SQLite, sqldialect.PostgreSQL, sqldialect.MySQL} {
		require.Equal(t, []View{v}, Created([]string{"DROP VIEW a", v.Create(d)}))
	}
}
