package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// RefusalIn is like [Layout.Refusal], but also refuses a table of another schema that has the name
// of one of the sink's. Lint can't know that: the server decides which schema is the sink's.
func (l Layout) RefusalIn(ctx context.Context, db sqlcatalog.Catalog) error {
	err := l.Refusal()
	if err != nil || l.Untried || l.ViewPlan() == nil {
		return err
	}
	catalog := l.Catalog()
	if !qualifies(l.Dialect, catalog.Views) {
		return nil
	}
	catalog.Schema, err = db.Schema(ctx)
	if err != nil {
		return fmt.Errorf("read the name of the schema: %w", err)
	}
	_, problems := ivm.Compile(catalog)
	return firstRefusal(problems)
}

// qualifies reports whether one of some views may name another with a schema.
func qualifies(d sqldialect.Dialect, views []ivm.Definition) bool {
	for _, v := range views {
		tokens := sqllex.Scan(d, v.SQL)
		for i, name := range tokens {
			named := func(other ivm.Definition) bool { return strings.EqualFold(other.Name, name.Content()) }
			if tokens.At(i-1).Is(".") && slices.ContainsFunc(views, named) {
				return true
			}
		}
	}
	return false
}
