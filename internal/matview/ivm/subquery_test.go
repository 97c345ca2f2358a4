package ivm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Each way in which nulls can occur would need a copy of the subquery's steps.
func TestComparesRowsWithLargeSubquery(t *testing.T) {
	large := "SELECT region, score FROM customers"
	for range 30 {
		large = "SELECT DISTINCT region, score FROM (" + large + ") x"
	}
	plan, problems := Compile(shop(sqldialect.PostgreSQL, "SELECT (region, score) IN ("+large+") AS found FROM customers"))
	require.Len(t, plan.Views, 1, "%v", problems)
}

func TestRefusesSubqueriesPastTheLimits(t *testing.T) {
	doubled := "SELECT id AS a FROM orders"
	for range 30 {
		doubled = "SELECT a + a AS a FROM (" + doubled + ") x"
	}
	var conditions []string
	for n := range 70 {
		conditions = append(conditions, fmt.Sprintf("id IN (SELECT ord FROM lines WHERE qty = %d)", n))
	}
	for query, want := range map[string]string{
		doubled: "an expression with more than 65536 parts",
		"SELECT id FROM orders WHERE " + strings.Join(conditions, " AND "): "joins more than 60 tables",
		"SELECT id FROM orders WHERE " + strings.Join(conditions, " OR "):  "joins more than 60 tables",
	} {
		_, problems := Compile(shop(sqldialect.MySQL, query))
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Text, want)
	}
}
