package tables

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Limits returns what the database can't do for a table.
func (l Layout) Limits(v *rules.View) []sqltable.Limit {
	t := l.described(v)
	var all []sqltable.Limit
	for i := range v.Columns {
		all = append(all, t.ColumnLimits(i)...)
		if warning := l.inexact(&v.Columns[i]); warning != "" {
			all = append(all, sqltable.Limit{Text: warning})
		}
	}
	return append(all, t.SizeLimits(l.Spread(v) == rules.Split)...)
}

// inexact returns a warning if SQL does not read a column exactly, and otherwise "".
func (l Layout) inexact(c *rules.Column) string {
	switch t := &c.Type; {
	case l.Dialect != sqldialect.SQLite || t.Kind != schema.Decimal || t.Scale == 0:
	case len(l.Sink.Derived)+len(l.Sink.Verify) > 0:
		return fmt.Sprintf("SQL on SQLite reads the decimal %s as a floating-point number of %d digits, so its sums and products may be off in the last ones: round them there", c.Name, sqltable.FloatDigits)
	case t.Digits > sqltable.FloatDigits && c.Role != rules.RoleAdd:
		return fmt.Sprintf("SQL on SQLite reads only %d digits of the decimal %s: waltz sink export has all", sqltable.FloatDigits, c.Name)
	}
	return ""
}
