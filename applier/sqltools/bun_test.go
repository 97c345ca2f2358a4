package sqltools

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"github.com/uptrace/bun/dialect/pgdialect"
	"github.com/uptrace/bun/dialect/sqlitedialect"
	"github.com/uptrace/bun/schema"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// Stock is Bun's model of the table items.
type Stock struct {
	bun.BaseModel `bun:"table:items"`

	Item     int64 `bun:",pk"`
	Quantity int64
}

func testBun[Tx, S bun.IConn](t *testing.T, w warehouse[Tx, S], dialect schema.Dialect, conflict, quantity string) {
	pool, err := w.openDB(w.address)
	require.NoError(t, err)
	orm := bun.NewDB(pool, dialect)
	require.NoError(t, pool.Close()) // so that a query fails if it lacks Conn

	w.handlers = []applier.Handler[Tx]{
		applier.On(received, func(ctx context.Context, tx Tx, r waltz.Record[Goods]) error {
			insert := orm.NewInsert().Conn(tx).Model(&Stock{Item: r.Value.Item, Quantity: r.Value.Quantity})
			_, err := insert.On(conflict).Set("quantity = "+quantity+" + ?", r.Value.Quantity).Exec(ctx)
			return err
		}),
		applier.On(sold, func(ctx context.Context, tx Tx, r waltz.Record[Goods]) error {
			item := orm.NewUpdate().Conn(tx).Model(&Stock{Item: r.Value.Item}).WherePK()
			_, err := item.Set("quantity = quantity - ?", r.Value.Quantity).Exec(ctx)
			return err
		}),
	}
	w.quantity = func(ctx context.Context, view S, item int64) (int64, error) {
		found := Stock{Item: item}
		err := orm.NewSelect().Conn(view).Model(&found).WherePK().Scan(ctx)
		if errors.Is(err, sql.ErrNoRows) {
			return 0, nil
		}
		return found.Quantity, err
	}
	w.all = func(ctx context.Context, view S) (all []Goods, err error) {
		err = orm.NewSelect().Conn(view).Model((*Stock)(nil)).Order("item").Scan(ctx, &all)
		return all, err
	}
	w.test(t)
}

func TestBunOnSQLite(t *testing.T) {
	testBun(t, onSQLite(t), sqlitedialect.New(), "CONFLICT (item) DO UPDATE", "quantity")
}

func TestBunOnPostgreSQL(t *testing.T) {
	testBun(t, onPostgreSQL(t), pgdialect.New(), "CONFLICT (item) DO UPDATE", "?TableAlias.quantity")
}

func TestBunOnMariaDB(t *testing.T) {
	testBun(t, onMariaDB(t), mysqldialect.New(), "DUPLICATE KEY UPDATE", "quantity")
}
