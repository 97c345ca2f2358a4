package verify_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

type move struct{ Account, Amount int64 }

var (
	moved   = waltz.NewKind[move]("moved")
	charged = waltz.NewKind[move]("charged")
)

// The table moves has no key, and a column that differs in each replay.
var tables = []string{
	"CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance < 1000000), note varchar(20))",
	"CREATE TABLE moves (amount bigint, run varchar(40))",
}

// view is the part of an applier that the tests use.
type view interface {
	verify.View
	Discard(ctx context.Context, p waltz.Partition, id waltz.ID, reason string) (bool, error)
	Retry(ctx context.Context, p waltz.Partition, first, last waltz.ID) (applier.Retried, error)
}

// bank is a program with a live view.
type bank struct {
	t       *testing.T
	system  string
	log     *waltztest.Log
	address string
	options applier.Options
	kinds   []waltz.Kind[move] // a second one comes from now on
	later   string             // a further file for goose
}

func onEachSystem(t *testing.T, test func(t *testing.T, b *bank)) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			test(t, newBank(t, system))
		})
	}
}

func newBank(t *testing.T, system string) *bank {
	b := &bank{t: t, system: system, log: waltztest.New(t, 2), kinds: []waltz.Kind[move]{moved}}
	b.options = applier.Options{Name: "bank"}
	b.address = b.newDatabase()
	require.NoError(t, sqldb.With(b.address, func(db *sql.DB) error { return b.migrate(t.Context(), db) }))
	return b
}

func (b *bank) newDatabase() string {
	switch b.system {
	case "sqlite":
		return "sqlite://" + filepath.Join(b.t.TempDir(), "bank.db")
	case "postgresql":
		return servers.PostgreSQL(b.t).NewDatabase(b.t)
	}
	return servers.MariaDB(b.t).NewDatabase(b.t)
}

// newScratch returns an empty database. On MariaDB, its user has no other privileges.
func (b *bank) newScratch() string {
	address := b.newDatabase()
	if b.system != "mariadb" {
		return address
	}

	u, err := url.Parse(address)
	require.NoError(b.t, err)
	user := "u" + strings.ToLower(rand.Text()[:10])
	b.exec("CREATE USER "+user+" IDENTIFIED BY 'secret'", "GRANT ALL ON "+u.Path[1:]+".* TO "+user)
	u.User = url.UserPassword(user, "secret")
	return u.String()
}

func (b *bank) migrate(ctx context.Context, db *sql.DB) error {
	return b.program().Up(ctx, db)
}

func (b *bank) program() migrations.Program {
	dialect, err := sqldb.DialectOf(b.address)
	require.NoError(b.t, err)
	files := fstest.MapFS{}
	for i, statement := range tables {
		files[fmt.Sprint(i+1, "_table.sql")] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + statement + ";\n")}
	}
	if b.later != "" {
		files["9_later.sql"] = &fstest.MapFile{Data: []byte(b.later)}
	}
	return migrations.Program{Dialect: dialect, Files: files, VersionTable: "bank_versions"}
}

func (b *bank) exec(statements ...string) {
	b.t.Helper()
	require.NoError(b.t, sqldb.With(b.address, func(db *sql.DB) error {
		for _, statement := range statements {
			if _, err := db.ExecContext(b.t.Context(), statement); err != nil {
				return err
			}
		}
		return nil
	}))
}

func handlers[Tx any](b *bank, exec func(context.Context, Tx, string) error) (all []applier.Handler[Tx]) {
	run := rand.Text()
	upsert := "ON CONFLICT (id) DO UPDATE SET"
	if b.system == "mariadb" {
		upsert = "ON DUPLICATE KEY UPDATE"
	}

	for i, kind := range b.kinds {
		h := applier.On(kind, func(ctx context.Context, tx Tx, r waltz.Record[move]) error {
			const add = "INSERT INTO accounts (id, balance) VALUES (%d, %d) %s balance = accounts.balance + %[2]d"
			if err := exec(ctx, tx, fmt.Sprintf(add, r.Value.Account, r.Value.Amount, upsert)); err != nil {
				return err
			}
			return exec(ctx, tx, fmt.Sprintf("INSERT INTO moves VALUES (%d, '%s')", r.Value.Amount, run))
		})
		if i > 0 {
			h = h.FromNowOn()
		}
		all = append(all, h)
	}
	return all
}

func onSQLite(ctx context.Context, tx sqlite.Tx, statement string) error {
	_, err := tx.ExecContext(ctx, statement)
	return err
}

func onMySQL(ctx context.Context, tx *mysql.Tx, statement string) error {
	_, err := tx.ExecContext(ctx, statement)
	return err
}

func onPostgreSQL(ctx context.Context, tx *postgres.Tx, statement string) error {
	return tx.Queue(ctx, statement)
}

// start runs the live view until it is closed, or the test ends.
func (b *bank) start() view {
	var v view
	var err error
	ctx, client := b.t.Context(), b.log.Client()
	switch b.system {
	case "sqlite":
		v, err = sqlite.Open(ctx, client, b.address, b.options, handlers(b, onSQLite)...)
	case "postgresql":
		v, err = postgres.Open(ctx, client, b.address, b.options, handlers(b, onPostgreSQL)...)
	default:
		v, err = mysql.Open(ctx, client, b.address, b.options, handlers(b, onMySQL)...)
	}
	require.NoError(b.t, err)

	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	b.t.Cleanup(func() {
		require.NoError(b.t, <-ended)
		require.NoError(b.t, v.Close())
	})
	return v
}

func transaction(t *testing.T, kind waltz.Kind[move], m move) (p waltz.Partition, tx waltz.Transaction) {
	require.NoError(t, kind.Put(&tx, m))
	return waltz.Partition(m.Account % 2), tx
}

// commit appends moves, and waits until a view has them.
func (b *bank) commit(v view, kind waltz.Kind[move], moves ...move) {
	for _, m := range moves {
		p, tx := transaction(b.t, kind, m)
		require.NoError(b.t, v.WaitFor(b.t.Context(), p, b.log.Append(p, tx)))
	}
}

func (b *bank) tryVerify(o verify.Options) (*verify.Result, error) {
	if o.Migrate == nil {
		o.Migrate = b.migrate
	}
	ctx, client := b.t.Context(), b.log.Client()
	switch b.system {
	case "sqlite":
		return sqlite.Verify(ctx, client, b.address, b.options, o, handlers(b, onSQLite)...)
	case "postgresql":
		return postgres.Verify(ctx, client, b.address, b.options, o, handlers(b, onPostgreSQL)...)
	}
	return mysql.Verify(ctx, client, b.address, b.options, o, handlers(b, onMySQL)...)
}

func (b *bank) verify() *verify.Result {
	b.t.Helper()
	result, err := b.tryVerify(verify.Options{Scratch: b.newScratch(), Omit: []string{"moves.run"}})
	require.NoError(b.t, err)
	return result
}
