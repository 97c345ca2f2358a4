package sinks

import (
	"testing"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestMaterializedSubqueriesReducedToExtremes(t *testing.T) {
	testrun.Long(t)
	exists := func(rest string) string { return "EXISTS (SELECT 1 FROM " + rest + ")" }
	judgeSubqueries(t, map[string][]string{
		everyDatabase: {
			"other: SELECT id FROM items i WHERE " + exists("tags t WHERE t.g = i.g AND t.n <> i.n"),
			"alone: SELECT id FROM items i WHERE NOT " + exists("items j WHERE j.g = i.g AND i.name != j.name AND j.id > 1"),
			"later: SELECT id FROM items i WHERE NOT " + exists("items j WHERE j.g = i.g AND j.n > i.n"),
			"values_of: SELECT id, " + exists("tags t WHERE t.g = i.g AND i.n >= t.n") + " AS less, " +
				exists("parts p WHERE p.id = i.g AND p.n <> i.n") + " AS other FROM items i",
		},
		"postgres mysql": {
			"above: SELECT id, n > ALL (SELECT p.n FROM parts p WHERE p.id = i.g) AS above FROM items i",
			"computed: SELECT id, n + 1 > ALL (SELECT p.n FROM parts p WHERE p.id = i.g) AS above FROM items i",
		},
	})
}
