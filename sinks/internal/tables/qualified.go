package tables

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// RefusalIn is like [Layout.Refusal], but also refuses a table of another schema that has the name
// of one of the sink's. Lint can't know that: the server decides which schema is the sink's.
func (l Layout) RefusalIn(ctx context.Context, db sqlcatalog.Catalog) error {
	err := l.Refusal()
	if err != nil || l.Untried || l.ViewPlan() == nil {
		return err
	}
	catalog := l.Catalog()
	if !qualifies(catalog.Views) {
		return nil
	}
	catalog.Schema, err = db.Schema(ctx)
	if err != nil {
		return fmt.Errorf("read the name of the schema: %w", err)
	}
	_, problems := ivm.Compile(catalog)
	return firstRefusal(problems)
}

// afterDot matches a name after a dot, or the start of a comment that may hide one.
var afterDot = regexp.MustCompile(`\.\s*(?:["\x60]?(\w+)|/\*|--|#)`)

// qualifies reports whether one of some views may name another with a schema.
func qualifies(views []ivm.Definition) bool {
	for _, v := range views {
		for _, match := range afterDot.FindAllStringSubmatch(v.SQL, -1) {
			named := func(other ivm.Definition) bool { return strings.EqualFold(other.Name, match[1]) }
			if match[1] == "" || slices.ContainsFunc(views, named) {
				return true
			}
		}
	}
	return false
}
