package sqltools

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	gormsqlite "gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// Item is GORM's model of the table items.
type Item struct {
	Item     int64 `gorm:"primaryKey;autoIncrement:false"`
	Quantity int64
}

// through returns a session whose statements use a handler's tx, or a context's snapshot.
func through(ctx context.Context, orm *gorm.DB, handle gorm.ConnPool) *gorm.DB {
	session := orm.Session(&gorm.Session{Context: ctx, NewDB: true, SkipDefaultTransaction: true})
	session.Statement.ConnPool = handle
	return session
}

func testGORM[Tx, S gorm.ConnPool](t *testing.T, w warehouse[Tx, S], dialector func(*sql.DB) gorm.Dialector) {
	pool, err := w.openDB(w.address)
	require.NoError(t, err)
	orm, err := gorm.Open(dialector(pool))
	require.NoError(t, err)
	require.NoError(t, pool.Close()) // so that a statement fails unless it uses a handle

	w.handlers = []applier.Handler[Tx]{
		applier.On(received, func(ctx context.Context, tx Tx, r waltz.Record[Goods]) error {
			upsert := clause.OnConflict{
				Columns:   []clause.Column{{Name: "item"}},
				DoUpdates: clause.Assignments(map[string]any{"quantity": gorm.Expr("items.quantity + ?", r.Value.Quantity)}),
			}
			return through(ctx, orm, tx).Clauses(upsert).Create(new(Item(r.Value))).Error
		}),
		applier.On(sold, func(ctx context.Context, tx Tx, r waltz.Record[Goods]) error {
			item := through(ctx, orm, tx).Model(&Item{Item: r.Value.Item})
			return item.Update("quantity", gorm.Expr("quantity - ?", r.Value.Quantity)).Error
		}),
	}
	w.quantity = func(ctx context.Context, view S, item int64) (int64, error) {
		var found Item
		err := through(ctx, orm, view).Find(&found, item).Error
		return found.Quantity, err
	}
	w.all = func(ctx context.Context, view S) (all []Goods, err error) {
		err = through(ctx, orm, view).Model(&Item{}).Order("item").Find(&all).Error
		return all, err
	}
	w.test(t)
}

func TestGORMOnSQLite(t *testing.T) {
	testGORM(t, onSQLite(t), func(pool *sql.DB) gorm.Dialector { return gormsqlite.New(gormsqlite.Config{Conn: pool}) })
}

func TestGORMOnPostgreSQL(t *testing.T) {
	testGORM(t, onPostgreSQL(t), func(pool *sql.DB) gorm.Dialector { return gormpostgres.New(gormpostgres.Config{Conn: pool}) })
}

func TestGORMOnMariaDB(t *testing.T) {
	testGORM(t, onMariaDB(t), func(pool *sql.DB) gorm.Dialector { return gormmysql.New(gormmysql.Config{Conn: pool}) })
}
