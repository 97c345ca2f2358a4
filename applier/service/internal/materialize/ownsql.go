package materialize

import (
	"context"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/model"
)

// ownSQL is the handle for the application's own SQL. That must not write the tables that Waltz keeps.
// If it writes one that reports read all the same, they don't know which rows have changed.
type ownSQL struct {
	model.SQL
	reads   map[string][]string // by table
	written string              // one of these tables
}

// target finds the table that a statement writes.
var target = regexp.MustCompile(`(?i)\b(?:into|update(?:\s+or\s+\w+)?|delete\s+from)\s+(?:only\s+|ignore\s+)?(?:[^\s.(]+\.)?["\x60]?(\w+)`)

func (o *ownSQL) note(query string) {
	for _, match := range target.FindAllStringSubmatch(query, -1) {
		table := strings.ToLower(match[1])
		if _, read := o.reads[table]; read {
			o.written = table
		}
	}
}

func (o *ownSQL) Exec(ctx context.Context, query string, args ...any) error {
	o.note(query)
	return o.SQL.Exec(ctx, query, args...)
}

func (o *ownSQL) QueryRow(ctx context.Context, query string, args ...any) model.Row {
	o.note(query)
	return o.SQL.QueryRow(ctx, query, args...)
}

func (o *ownSQL) Query(ctx context.Context, query string, args ...any) (model.Rows, error) {
	o.note(query)
	return o.SQL.Query(ctx, query, args...)
}
