package sinks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLintWarnsOfRowsThatAreJoinedToARulesTotal(t *testing.T) {
	t.Parallel()
	for query, warns := range map[string]bool{
		"SELECT i.id, i.n - t.n AS rest FROM items i JOIN totals t ON t.g = i.g":              true,
		"SELECT i.id, t.hits FROM items i LEFT JOIN totals t ON t.g = i.g":                    true,
		"SELECT i.id, t.price FROM items i JOIN totals t ON t.g + 1 = i.g":                    true,
		"SELECT i.id FROM items i JOIN totals t ON t.g = i.g WHERE i.n > t.n":                 true,
		"SELECT i.id, (SELECT t.n FROM totals t WHERE t.g = i.g) AS total FROM items i":       true,
		"SELECT i.id, t.n FROM items i JOIN totals t ON t.g = i.id":                           false, // one row for each total
		"SELECT i.id, t.born FROM items i JOIN totals t ON t.g = i.g":                         false, // a maximum rarely changes
		"SELECT i.name, sum(t.n) AS n FROM totals t JOIN items i ON i.id = t.g GROUP BY name": false,
	} {
		for _, db := range []string{"sqlite:///nowhere.db", "postgres://nowhere/db", "mysql://nowhere/db"} {
			s, err := Parse("stock.yaml", []byte(stockWith("v: "+query)), Options{DB: db})
			require.NoError(t, err)

			said := fmt.Sprint(s.Warnings())
			assert.Equal(t, warns, strings.Contains(said, "adds to the total"), "%s on %s: %s", query, db, said)
			assert.LessOrEqual(t, strings.Count(said, "adds to the total"), 1, said)
		}
	}
}
