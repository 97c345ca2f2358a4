package postgres

import "context"

// LoadingDump implements driver.Database. A dump drops all tables first, and creates their indexes
// after all rows, unless it is loaded by several jobs. So it is incomplete while the table of the marks has
// no index. A missing table is no proof, because a failover can lose it, too. A dump that is loaded in one
// transaction is never seen incomplete, and is as harmless as a failover.
func (d *database) LoadingDump(ctx context.Context) (loading bool, _ error) {
	const query = `SELECT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('waltz_high_water_marks') AND relkind = 'r' AND NOT relhasindex)`
	if err := d.DB.QueryRowContext(ctx, query).Scan(&loading); err != nil {
		return false, markOutside(err)
	}
	return loading, nil
}
