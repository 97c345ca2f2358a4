package fixednames

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// WouldBreak returns, for each fixed name, which reader's view would stop working at a switch. It only reads. wanted
// has the columns of each name that stays, or nil if they are unknown. On SQLite it finds nothing, because readers'
// views never follow the names to another file.
func (n Names) WouldBreak(ctx context.Context, wanted map[string][]string) (map[string]error, error) {
	own, _, err := n.rows(ctx)
	if err != nil || n.Dialect == sqldialect.SQLite {
		return nil, err
	}
	broken := map[string]error{}
	for _, name := range namesOf(own) {
		if name == n.marker() {
			continue
		}
		c := &sqlviews.Change{Own: namesOf(own), Locks: []string{name}}
		columns, stays := wanted[name]
		if !stays {
			c.Gone = c.Locks
		} else if columns == nil {
			continue
		}
		future, err := n.narrowed(ctx, name, columns)
		if err == nil {
			err = n.publisher(n.DB).CheckReaders(ctx, c, []sqlviews.View{future})
		}
		if errors.Is(err, sqlviews.ErrNeeded) {
			broken[name] = err
		} else if err != nil {
			return nil, err
		}
	}
	return broken, nil
}

// narrowed returns a stand-in for a view, with only some of its columns.
func (n Names) narrowed(ctx context.Context, name string, keep []string) (sqlviews.View, error) {
	columns, err := n.catalog(n.DB).Columns(ctx, "", name)
	list := []string{"1 AS waltz_any"}
	for _, c := range columns {
		value := "NULL"
		if n.Dialect == sqldialect.PostgreSQL {
			value = "CAST(NULL AS " + c.Declared + ")"
		}
		if slices.Contains(keep, c.Name) {
			list = append(list, value+" AS "+n.Dialect.Quote(c.Name))
		}
	}
	return sqlviews.View{Name: name, SQL: "SELECT " + strings.Join(list, ", ")}, err
}
