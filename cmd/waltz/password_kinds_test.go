package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// dbWork does something that needs a connection.
type dbWork = func(context.Context) error

// addressKind is one use of a database's address.
type addressKind struct {
	name    string
	covers  string // the flags and options that take the address, and the functions that connect to it
	onMySQL bool
	service bool // it takes a service.Database
	start   func(*dbUser) dbWork
}

func (k addressKind) takes(s passwordSource) bool {
	if s.onlyServices {
		return k.service
	}
	return k.onMySQL || s.system == "postgresql"
}

// addressKinds start in this order, so that the readers find a log and tables.
var addressKinds = []addressKind{
	{name: "log", start: (*dbUser).startLog, covers: "logdb.Open logdb.migrate pgdial.newPool pgaddress.startsSession pgfollow.connect pgfollow.Primaries"},
	{name: "reader of the log", start: (*dbUser).startLogReader},
	{
		name: "service's tables", onMySQL: true, service: true, start: (*dbUser).startTables,
		covers: "Options.Database postgres.openClient postgres.migrate postgres.beside mysql.dial mysql.database mysql.migrate",
	},
	{name: "keys", onMySQL: true, service: true, start: (*dbUser).startKeys, covers: "Options.KeysDatabase postgres.at mysql.openDB"},
	{name: "program's configuration", start: func(u *dbUser) dbWork { return u.pingDatabase(u.atConfig()) }},
	{name: "sink's target", onMySQL: true, start: (*dbUser).startSink},
	{name: "capture's source", start: (*dbUser).startCapture, covers: "--postgres pgsource.connect sourcetypes.checkForeign"},
	{name: "checks of a source", start: (*dbUser).startSourceChecks, covers: "pgsource.Pool"},
	{name: "dead letters", onMySQL: true, start: (*dbUser).startLetters, covers: "postgres.OpenLetters"},
	{
		name: "program's pool", onMySQL: true, covers: "postgres.OpenDB pgdial.OpenPrivate mysql.OpenDB",
		start: func(u *dbUser) dbWork { return u.ping(sqldb.Open(u.address)) },
	},
	{
		name: "readers of reports", onMySQL: true, covers: "sqldb.OpenReaders mysql.OpenShared",
		start: func(u *dbUser) dbWork { return u.ping(sqldb.OpenReaders(u.address, 1)) },
	},
	{
		name: "command on tables", onMySQL: true, covers: "--db sqldb.Share",
		start: func(u *dbUser) dbWork { return commandWork("migrate", "up", "--db", u.address) },
	},
	{name: "keys of a backup", onMySQL: true, start: (*dbUser).startKeyBackups, covers: "--keys-db"},
	{name: "backup and restore", start: (*dbUser).startRestores, covers: "--log --into"},
	{
		name: "baseline of a benchmark", start: (*dbUser).startBaseline,
		covers: "applybench.openPostgresHand capturebench.open capturebench.pay transferbench.withPostgresPool",
	},
}

func commandWork(args ...string) dbWork {
	return func(ctx context.Context) error {
		var output lines
		return run(ctx, args, strings.NewReader(""), &output, &output)
	}
}

func (u *dbUser) ping(db *sql.DB, err error) dbWork {
	require.NoError(u, err)
	u.Cleanup(func() { db.Close() })
	return db.PingContext
}

func (u *dbUser) pingDatabase(database service.Database) dbWork {
	db, _, err := service.OpenDB(database)
	return u.ping(db, err)
}

func (u *dbUser) dial(o pglog.Options) *waltz.Client {
	log, err := waltz.Dial(u.Context(), u.address, waltz.Options{Schemes: []waltz.Scheme{pglog.NewScheme(o)}})
	require.NoError(u, err)
	u.Cleanup(func() { log.Close() })
	return log
}

func (u *dbUser) startLog() dbWork {
	log := u.dial(pglog.Options{})
	return func(ctx context.Context) error {
		_, err := log.Append(ctx, 0, waltz.Transaction{})
		return err
	}
}

func (u *dbUser) startLogReader() dbWork {
	log := u.dial(pglog.Options{ReadOnly: true})
	return func(ctx context.Context) error {
		_, err := log.HighWaterMark(ctx, 0)
		return err
	}
}

type visitor struct {
	ID string `waltz:"key"`
}

func (u *dbUser) serve(o service.Options, more ...service.Event) *service.Service {
	o.Name = "visits"
	o.Log = waltztest.Address
	o.Schemes = []waltz.Scheme{waltztest.New(u, 1).Scheme()}
	o.Logger = slog.New(slog.DiscardHandler)
	visitors := service.NewTable[string, visitor]("visitors")
	came := service.Apply("came", func(w *service.Writes, v visitor) { visitors.Put(w, v.ID, v) }, visitors)

	s, err := service.Open(u.Context(), o, append(more, came)...)
	require.NoError(u, err)
	u.Cleanup(parallel.Start(u.Context(), func(ctx context.Context) { assert.NoError(u, s.Run(ctx)) }))
	return s
}

func (u *dbUser) startTables() dbWork {
	s := u.serve(service.Options{Database: u.at(u.address), Version: 2}) // a later version derives a second address
	return func(ctx context.Context) error {
		if _, err := s.Decide(ctx, "", func(d *service.Decision) error { return d.Put(visitor{rand.Text()}) }); err != nil {
			return err
		}
		return s.Read(ctx, func(context.Context, service.View) error { return nil })
	}
}

func (u *dbUser) startKeys() dbWork {
	tables := sqlite.At(filepath.Join(u.TempDir(), "tables.db"))
	s := u.serve(service.Options{Database: tables, KeysDatabase: u.at(u.address), KeysSecret: strings.Repeat("11", 32)}, personal.Keys())
	return func(ctx context.Context) error {
		_, err := personal.Of(s).Seal(ctx, rand.Text(), "name")
		return err
	}
}

// changeArrives returns work that makes a change, and succeeds once a query's number has grown.
func changeArrives(change dbWork, address, query string) dbWork {
	var made, seen int
	return func(ctx context.Context) error {
		if seen == made {
			if err := change(ctx); err != nil {
				return err
			}
			made++
		}

		err := sqldb.With(address, func(db *sql.DB) error { return db.QueryRowContext(ctx, query).Scan(&seen) })
		if err == nil && seen != made {
			return fmt.Errorf("the target has %d of %d changes", seen, made)
		}
		return err
	}
}

func (u *dbUser) startSink() dbWork {
	ready, _ := serveHere(u.T, "dev", "--dir", u.TempDir(), "--listen", "127.0.0.1:0")
	log := ready["address"].(string)
	serveWithPages(u.T, "sink", "run", writeSink(u.T, u.TempDir(), log, u.address))

	return changeArrives(commandWork("log", "append", "--log", log, `{"a":1}`), u.admin, "SELECT n FROM t")
}

func (u *dbUser) startCapture() dbWork {
	u.exec("CREATE TABLE orders (id serial PRIMARY KEY, total int)")
	s := shop{source: u.address, target: "sqlite://" + filepath.Join(u.TempDir(), "target.db")}
	file := s.sinkFile(u.T, "shop", fmt.Sprintf("log: %q", "file://"+u.TempDir()), totals)
	serveWithPages(u.T, "sink", "run", file, "--postgres", u.address)

	insert := func(ctx context.Context) error {
		return sqldb.Exec(ctx, u.admin, "INSERT INTO orders (total) VALUES (1)")
	}
	return changeArrives(insert, s.target, "SELECT n FROM shop_view")
}

func (u *dbUser) startSourceChecks() dbWork {
	source, err := pgsource.New(u.address, "shop")
	require.NoError(u, err)
	ping := u.ping(source.Pool(u.Context()))

	return func(ctx context.Context) error {
		if len(source.Strays(ctx)) > 0 {
			return errors.New("a host can't be asked for its slots")
		}
		return ping(ctx)
	}
}

func (u *dbUser) startLetters() dbWork {
	letters, err := sqldb.OpenLetters(u.Context(), u.address)
	require.NoError(u, err)
	u.Cleanup(func() { assert.NoError(u, letters.Close()) })

	return func(ctx context.Context) error {
		_, err := letters.Rows(ctx, "")
		return err
	}
}

func (u *dbUser) startRestores() dbWork {
	return func(ctx context.Context) error {
		dir := u.TempDir()
		if err := commandWork("backup", "run", "--log", u.address, "--to", dir)(ctx); err != nil {
			return err
		}
		return commandWork("restore", "--from", dir, "--into", u.address+"&log-schema=restored_"+filepath.Base(dir))(ctx)
	}
}

// startKeyBackups loads from an empty folder, which fails in this way only after the table has answered.
func (u *dbUser) startKeyBackups() dbWork {
	return func(ctx context.Context) error {
		err := commandWork("restore", "--from", u.TempDir(), "--keys-db", u.address)(ctx)
		if err != nil && strings.Contains(err.Error(), "has no keys of personal data") {
			return nil
		}
		return err
	}
}

func (u *dbUser) startBaseline() dbWork {
	return func(ctx context.Context) error {
		connString, err := bench.ConnString(ctx, u.address)
		if err != nil {
			return err
		}
		conn, err := pgx.Connect(ctx, connString)
		if err != nil {
			return err
		}
		return conn.Close(ctx)
	}
}
