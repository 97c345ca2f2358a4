package fixednames

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// The prefixes of the views before and after the RENAME. The lock of the migrations keeps other
// processes away from them.
const (
	stagedPrefix  = "waltz_name_new_"
	retiredPrefix = "waltz_name_old_"
)

func (n Names) switchMySQL(ctx context.Context, c *change) error {
	var creates []string
	var used, staged []sqlviews.Rename
	for i, name := range c.existing() {
		used = append(used, sqlviews.Rename{From: name, To: fmt.Sprint(retiredPrefix, i)})
	}
	for i, v := range c.views {
		staged = append(staged, sqlviews.Rename{From: fmt.Sprint(stagedPrefix, i), To: v.Name})
		creates = append(creates, "CREATE VIEW "+staged[i].From+" AS "+v.SQL)
	}
	err := n.sweep(ctx)
	if err == nil {
		err = sqlviews.Briefly(ctx, n.DB, n.Dialect, creates)
	}
	unchanged := err != nil
	if err == nil {
		err = sqlviews.Swap(ctx, n.DB, used, staged)
		unchanged = errors.Is(err, sqlviews.ErrInUse)
	}
	if unchanged { // readers see what they saw, so the switch is no longer pending
		err = errors.Join(err, n.store(ctx, c.was))
	}
	return errors.Join(err, n.sweep(ctx))
}

// sweep drops the views that no reader uses, from before and after a RENAME.
func (n Names) sweep(ctx context.Context) error {
	found, err := n.views(ctx)
	if err != nil {
		return err
	}
	var statements []string
	for name, view := range found {
		if view && (strings.HasPrefix(name, stagedPrefix) || strings.HasPrefix(name, retiredPrefix)) {
			statements = append(statements, "DROP VIEW "+n.Dialect.Quote(name))
		}
	}
	return sqlviews.Briefly(ctx, n.DB, n.Dialect, statements)
}
