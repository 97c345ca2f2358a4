package viewsbench

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// checkTables fails unless the tables have as many rows as the shop.
func (p *place) checkTables(ctx context.Context) error {
	orders := p.shop.newest - len(p.shop.deleted)
	return sqldb.With(p.address, func(db *sql.DB) error {
		for table, want := range map[string]int{"customers": p.shop.customers, "orders": orders, "items": orders * itemsPerOrder} {
			var got int
			if err := db.QueryRowContext(ctx, "SELECT count(*) FROM "+table).Scan(&got); err != nil {
				return err
			}
			if got != want {
				return fmt.Errorf("table %s has %d rows, and should have %d", table, got, want)
			}
		}
		return nil
	})
}

// checkView fails if the view differs from its SELECT.
func (p *place) checkView(ctx context.Context) error {
	if p.mode == None {
		return nil
	}
	v := p.mode.view()
	return sqldb.With(p.address, func(db *sql.DB) error {
		got, err := sortedRows(ctx, db, "SELECT "+v.columns+" FROM "+v.name)
		if err != nil {
			return err
		}
		want, err := sortedRows(ctx, db, v.over(stored))
		if err != nil {
			return err
		}
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				return fmt.Errorf("view %s has the row %v where its SELECT has %v (%s)", v.name, got[i], want[i], v.columns)
			}
		}
		if len(got) != len(want) {
			return fmt.Errorf("view %s has %d rows, and its SELECT has %d", v.name, len(got), len(want))
		}
		return nil
	})
}

func sortedRows(ctx context.Context, db *sql.DB, query string) (all [][4]int64, err error) {
	var r [4]int64
	into := []any{&r[0], &r[1], &r[2], &r[3]}
	err = sqltable.Each(ctx, sqltable.Standard(db), query+" ORDER BY 1, 2", nil, into, func() { all = append(all, r) })
	return all, err
}
