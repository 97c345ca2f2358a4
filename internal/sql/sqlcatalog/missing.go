package sqlcatalog

import (
	"context"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Missing reports whether a table is known not to exist. That is false if the database may only hide it from the user.
func (c Catalog) Missing(ctx context.Context, name string) (bool, error) {
	exists, err := c.Exists(ctx, name)
	if err != nil || exists {
		return false, err
	}
	if c.dialect != sqldialect.MySQL {
		return true, nil
	}

	// A user without a privilege gets another error, whether or not the table exists.
	const noSuchTable = "Error 1146 ("
	_, err = c.values(ctx, "SELECT 1 FROM "+c.dialect.Quote(name)+" LIMIT 0")
	return err != nil && strings.Contains(err.Error(), noSuchTable), nil
}
