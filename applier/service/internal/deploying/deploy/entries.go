package deploy

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
)

// lacksEntries reports whether the program has an index, and the database has no table for entries.
func (d *deployment) lacksEntries(ctx context.Context) (bool, error) {
	if len(d.Program.Indexes()) == 0 {
		return false, nil
	}
	exists, err := d.exists(ctx, index.TableName)
	return !exists, err
}

// makeEntries creates the table for entries, which all services of the database share.
func (d *deployment) makeEntries(ctx context.Context) error {
	create := strings.Replace(index.Table(d.Dialect).Create(), "CREATE TABLE", "CREATE TABLE IF NOT EXISTS", 1)
	if err := d.catalog().Create(ctx, create); err != nil {
		return fmt.Errorf("create the table %s: %w", index.TableName, err)
	}
	return nil
}
