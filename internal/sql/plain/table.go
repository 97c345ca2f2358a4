package plain

import (
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// TableSelect is the SELECT with which a sink shows a table to readers. The sink's registry stores
// only the SQL, so readers without the sink file use [ParseTableSelect].
type TableSelect struct {
	Outputs []string // each ends with the quoted name of its column
	Table   string   // quoted
	GroupBy string   // the key, if each partition has a row of its own
}

// String returns the SQL.
func (t TableSelect) String() string {
	query := "SELECT " + strings.Join(t.Outputs, ", ") + " FROM " + t.Table
	if t.GroupBy != "" {
		query += " GROUP BY " + t.GroupBy
	}
	return query
}

// ParseTableSelect is the inverse of [TableSelect.String].
func ParseTableSelect(d sqldialect.Dialect, query string) TableSelect {
	clauses := Split(d, query)
	table, key, _ := strings.Cut(strings.TrimPrefix(clauses.From, "FROM "), " GROUP BY ")
	return TableSelect{clauses.Outputs, table, key}
}

// Column returns the quoted name of an output.
func (t TableSelect) Column(i int) string {
	output := t.Outputs[i]
	last := len(output) - 1
	return output[strings.LastIndexByte(output[:last], output[last]):]
}

// Converts reports whether an output is a decimal that [AsNumber] has converted from text.
func (t TableSelect) Converts(d sqldialect.Dialect, i int) bool {
	return d == sqldialect.SQLite && strings.HasPrefix(t.Outputs[i], "CAST(")
}
