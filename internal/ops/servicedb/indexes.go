package servicedb

import (
	"context"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// RemoveIndexes lets programs without some indexes write the tables of a version again. Instances
// with those indexes end. chosen gets the feature that the fence has for an index.
func RemoveIndexes(ctx context.Context, v *Version, chosen func(feature string) bool) error {
	if len(v.Indexes) == 0 {
		return nil
	}
	return viewdb.With(v.Place.Address, func(db viewdb.DB) error {
		return sqltable.InTransaction(ctx, db.Pool, func(tx sqltable.Conn) error {
			return viewstate.On(tx, db.Dialect).RemoveIndexes(ctx, v.Service, chosen)
		})
	})
}
