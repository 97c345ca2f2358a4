package sqltools

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// Goods are some pieces of an item. They come in or go out.
type Goods struct {
	Item     int64 `db:"item"`
	Quantity int64 `db:"quantity"`
}

var (
	received = waltz.Kind[Goods]{Header: 1, Name: "received", Codec: waltz.JSON[Goods]()}
	sold     = waltz.Kind[Goods]{Header: 2, Name: "sold", Codec: waltz.JSON[Goods]()}
)

const itemLock waltz.LockName = "item"

var errSoldOut = errors.New("sold out")

// warehouse is what a test writes with its tool. Tx and S are the handles of a database.
type warehouse[Tx, S any] struct {
	address  string
	openDB   func(address string) (*sql.DB, error)
	open     func(ctx context.Context, client *waltz.Client, address string, o applier.Options, handlers ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error)
	handlers []applier.Handler[Tx]
	quantity func(ctx context.Context, view S, item int64) (int64, error)
	all      func(ctx context.Context, view S) ([]Goods, error)
}

func file(t *testing.T) string { return filepath.Join(t.TempDir(), "items.db") }

func onSQLite(t *testing.T) warehouse[sqlite.Tx, sqlite.Snapshot] {
	return warehouse[sqlite.Tx, sqlite.Snapshot]{address: file(t), openDB: sqlite.OpenDB, open: sqlite.Open}
}

func onPostgreSQL(t *testing.T) warehouse[*postgres.Tx, *postgres.Snapshot] {
	address := servers.PostgreSQL(t).NewDatabase(t)
	return warehouse[*postgres.Tx, *postgres.Snapshot]{address: address, openDB: postgres.OpenDB, open: postgres.Open}
}

func onMariaDB(t *testing.T) warehouse[*mysql.Tx, *mysql.Snapshot] {
	address := servers.MariaDB(t).NewDatabase(t)
	return warehouse[*mysql.Tx, *mysql.Snapshot]{address: address, openDB: mysql.OpenDB, open: mysql.Open}
}

// test brings goods in and sells them, through a log and the real applier.
func (w warehouse[Tx, S]) test(t *testing.T) {
	db, err := w.openDB(w.address)
	require.NoError(t, err)
	defer db.Close()
	schema, err := os.ReadFile("sql/schema.sql")
	require.NoError(t, err)
	_, err = db.Exec(string(schema))
	require.NoError(t, err)

	client := waltztest.New(t, 1).Client()
	options := applier.Options{Name: "items"}
	view, err := w.open(t.Context(), client, w.address, options, w.handlers...)
	require.NoError(t, err)
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- view.Run(ctx) }()
	t.Cleanup(func() {
		require.NoError(t, runner.Close())
		stop()
		require.NoError(t, <-ended)
		require.NoError(t, view.Close())
	})

	run := func(execute func(ctx context.Context, view S, b *txcontext.Builder) error) error {
		_, err := runner.Run(t.Context(), txcontext.Work[S]{Execute: execute}, txcontext.WaitApplied())
		return err
	}
	receive := func(g Goods) error {
		return run(func(_ context.Context, _ S, b *txcontext.Builder) error {
			b.Append(itemLock.ID(uint64(g.Item)))
			return received.Put(b, g)
		})
	}
	sell := func(g Goods) error {
		return run(func(ctx context.Context, view S, b *txcontext.Builder) error {
			quantity, err := w.quantity(ctx, view, g.Item)
			if err != nil {
				return err
			}
			if quantity < g.Quantity {
				return txcontext.Decline(errSoldOut)
			}
			b.Write(itemLock.ID(uint64(g.Item)))
			return sold.Put(b, g)
		})
	}
	require.NoError(t, receive(Goods{17, 6}))
	require.NoError(t, receive(Goods{17, 4}))
	require.NoError(t, receive(Goods{18, 1}))
	require.NoError(t, sell(Goods{17, 3}))
	require.ErrorIs(t, sell(Goods{17, 8}), errSoldOut)

	// The guards see the tool's queries, and its context.
	sellWithoutLock := func(queries func(context.Context) context.Context) error {
		return run(func(ctx context.Context, view S, b *txcontext.Builder) error {
			if _, err := w.quantity(queries(ctx), view, 18); err != nil {
				return err
			}
			return sold.Put(b, Goods{Item: 18})
		})
	}
	require.ErrorIs(t, sellWithoutLock(func(ctx context.Context) context.Context { return ctx }), txcontext.ErrNoLock)
	require.NoError(t, sellWithoutLock(txcontext.Unguarded))

	err = view.Snapshot(t.Context(), 0, "", func(ctx context.Context, s S, _ txcontext.State) error {
		all, err := w.all(ctx, s)
		require.Equal(t, []Goods{{17, 7}, {18, 1}}, all)
		return err
	})
	require.NoError(t, err)
}
