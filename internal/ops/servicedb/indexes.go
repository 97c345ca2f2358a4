package servicedb

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// RemoveIndexes lets programs without some indexes write the tables of a version again. Instances
// with those indexes end. The names are those that the fence has.
func RemoveIndexes(ctx context.Context, v *Version, names []string) error {
	if len(v.Indexes) == 0 {
		return nil
	}
	chosen := func(feature string) bool { return slices.Contains(names, fence.IndexName(feature)) }
	return viewdb.With(v.Place.Address, func(db viewdb.DB) error {
		return sqltable.InTransaction(ctx, db.Pool, func(tx sqltable.Conn) error {
			return viewstate.On(tx, db.Dialect).RemoveIndexes(ctx, v.Service, chosen)
		})
	})
}
