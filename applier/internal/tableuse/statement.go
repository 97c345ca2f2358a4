package tableuse

import (
	"strings"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// statement has the tables of a text.
type statement struct {
	named, written []string
	noted          atomic.Bool
}

// lookedAtMax limits the part of a text that is searched for tables. What follows is usually a list of values.
const lookedAtMax = 4 << 10

func (t *Tables) parse(text string) *statement {
	if len(text) > lookedAtMax {
		return t.scan(text[:lookedAtMax])
	}
	return t.statements.Get(text, t.scan)
}

// scan finds the names of the schema's tables that stand where a statement takes a table.
func (t *Tables) scan(text string) *statement {
	_, dialect := t.DB.Pool()
	s := &statement{}
	var previous sqllex.Token
	inList := false // a comma is followed by a table
	for rest := sqllex.Scan(dialect, text); len(rest) > 0; {
		word := rest[0]
		rest = rest[1:]
		writes := word.Is("into", "update", "insert", "replace") && !rest.At(0).Is("(") || word.Is("from") && previous.Is("delete")
		previous = word

		switch {
		case word.Is("from", "join", "update", "using"):
			inList = true
		case word.Is("select", "where", "set", "values", "group", "order", "having", "window", "limit", "returning"):
			inList = false
			continue
		case !writes && (!inList || !word.Is(",")):
			continue
		}

		next := rest
		next.Skip("(", "only", "ignore", "or", "replace", "abort", "fail", "rollback", "low_priority")
		_, name := next.TakeName()
		table := strings.ToLower(name.Content())
		if _, exists := t.isView[table]; !exists || next.At(0).Is("=") { // that is a column after ON DUPLICATE KEY UPDATE
			continue
		}
		s.named = xslices.AppendNew(s.named, table)
		if writes {
			s.written = xslices.AppendNew(s.written, table)
		}
	}
	return s
}
