package postgres

import (
	"context"

	"github.com/waltz-log/waltz/applier/driver"
)

var _ driver.DumpDetector = (*database)(nil)

// LoadingDump implements driver.DumpDetector. A dump drops all tables first, and creates their indexes
// after all rows. So it is incomplete while the table of the marks is missing, or has no index. A dump
// that is loaded in one transaction is never seen incomplete, and is as harmless as a failover.
func (d *database) LoadingDump(ctx context.Context) (loading bool, _ error) {
	const query = `SELECT NOT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('waltz_high_water_marks') AND (relhasindex OR relkind <> 'r'))`
	if err := d.DB.QueryRowContext(ctx, query).Scan(&loading); err != nil {
		return false, markOutside(err)
	}
	return loading, nil
}
