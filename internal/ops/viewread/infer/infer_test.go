package infer

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestColumns(t *testing.T) {
	tables := func(_, _ string) (all []Column) {
		for _, c := range [][2]string{{"n", "int64"}, {"p", "decimal(10,2)?"}, {"at", "timestamp"}, {"d", "date"}, {"b", "bool"}} {
			all = append(all, Column{Name: c[0], Origin: keyset.OriginOf(c[1])})
		}
		return all
	}
	for list, want := range map[string]string{
		"p * p - n":                          "decimal 4",
		"p / n":                              "decimal -1",
		"round(avg(n), 1)":                   "decimal 1",
		"CAST(n AS numeric(8, 3))":           "decimal 3",
		"CASE WHEN b THEN p ELSE 0 END":      "decimal 2",
		"CASE n WHEN 1 THEN b END":           "bool 0",
		"n FROM t UNION SELECT p":            "decimal 2",
		"d - d":                              "integer 0",
		"at - n * interval '1 day'":          "timestamp 0",
		"round(n) / 2":                       "float 0",
		"1 + d":                              "date 0",
		"d + interval '1 day'":               "timestamp 0",
		"coalesce(at, '2026-01-01')":         "timestamp 0",
		"(SELECT max(t.at) FROM t AS other)": "timestamp 0",
		"EXISTS (SELECT 1)":                  "bool 0",
		"coalesce(at, 'never')":              " 0",
		"coalesce(b, 2)":                     " 0",
		"coalesce(n, strange(n))":            " 0",
	} {
		got := first(Columns(tables, []plain.View{{Name: "v", SQL: "SELECT " + list + " FROM t"}}, "v", sqldialect.SQLite))
		assert.Equal(t, want, fmt.Sprintf("%s %d", got.Type, got.Scale), list)
	}
}
