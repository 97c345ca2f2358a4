package upkeep

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// invalidEnd ends the result of [SelectInvalid].
const invalidEnd = ") AS waltz_invalid"

// SelectInvalid returns what stands in for a view whose SELECT can't be compiled any more. It fails when it is
// read. It has the view's columns, so readers' own views can stay.
func SelectInvalid(d sqldialect.Dialect, view, reason string, columns []sqlcatalog.Column) string {
	if len(columns) == 0 {
		columns = []sqlcatalog.Column{{Name: "broken", Declared: "integer"}}
	}
	list := xslices.Join(columns, ", ", func(c sqlcatalog.Column) string {
		value := "CAST(n AS char)"
		if d == sqldialect.PostgreSQL {
			value = "CAST(n AS " + c.Declared + ")"
			if c.Collation != "" {
				value += " COLLATE " + c.Collation
			}
		}
		return value + " AS " + d.Quote(c.Name)
	})
	// A reader's condition must not make the database skip the expression that fails. LIMIT and HAVING prevent that.
	// A connection to SQLite notices that the view is back only if its query reads a table.
	fails := map[sqldialect.Dialect]string{
		sqldialect.PostgreSQL: "SELECT NULL AS n LIMIT CAST((SELECT %s) AS integer)",
		sqldialect.SQLite:     "SELECT count(*) AS n FROM sqlite_master WHERE json_extract('0', %s || substr(name, 1, 0)) LIMIT 1",
		sqldialect.MySQL: "SELECT max(9223372036854775807 + view_is_broken) AS n " +
			"FROM (SELECT 1 AS view_is_broken, %s AS reason UNION ALL SELECT 1, NULL) AS b GROUP BY reason HAVING n > 0",
	}
	return fmt.Sprintf("SELECT %s FROM ("+fails[d]+invalidEnd, list, d.QuoteText("view "+view+" is broken: "+reason))
}

// WhyInvalid returns the reason if a view's SQL comes from [SelectInvalid], and otherwise "".
func WhyInvalid(d sqldialect.Dialect, v plain.View) string {
	if !strings.HasSuffix(v.SQL, invalidEnd) {
		return ""
	}
	for _, t := range sqllex.Scan(d, v.SQL) {
		if reason, is := strings.CutPrefix(t.Content(), "view "+v.Name+" is broken: "); is {
			return reason
		}
	}
	return ""
}
