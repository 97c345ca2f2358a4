package main

import (
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/migrations"
)

// The migrate commands on real databases.
func TestMigrateScripts(t *testing.T) {
	nowhere := servers.PostgreSQL(t).URL("nowhere")
	newest := strconv.FormatInt(knownVersion(t), 10)
	testscript.Run(t, testscript.Params{
		Dir: "testdata/migrate",
		Setup: func(env *testscript.Env) error {
			env.Setenv("KNOWN", newest)
			env.Setenv("NOWHERE", nowhere)
			return setUp(env)
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"database": newDatabase(t),
			"exits":    exits,
			"freeport": freePort,
			"json":     checkJSON,
			"pooler":   startPooler(t),
			"sql":      execSQL,
			"sqlfile":  execSQLFile,
		},
	})
}

func knownVersion(t *testing.T) int64 {
	t.Helper()
	db, dialect, err := openDB("sqlite://" + t.TempDir() + "/view.db")
	require.NoError(t, err)
	m, err := migrations.New(db, dialect, migrations.Options{})
	require.NoError(t, err)
	require.NoError(t, db.Close())
	return m.Known()
}

// newDatabase creates an empty database and sets a variable to its address:
// database NAME postgres|mysql
func newDatabase(t *testing.T) func(ts *testscript.TestScript, neg bool, args []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 2 {
			ts.Fatalf("usage: database NAME postgres|mysql")
		}
		if args[1] == "mysql" {
			ts.Setenv(args[0], servers.MariaDB(t).NewDatabase(t))
			return
		}
		ts.Setenv(args[0], servers.PostgreSQL(t).NewDatabase(t))
	}
}

// execSQL executes one statement: sql ADDRESS STATEMENT
func execSQL(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: sql ADDRESS STATEMENT")
	}
	execStatements(ts, args[0], args[1])
}

// execSQLFile executes all statements of a file over one connection, like a database's own
// command line. Each statement ends at the end of a line: sqlfile ADDRESS FILE
func execSQLFile(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: sqlfile ADDRESS FILE")
	}
	text, err := os.ReadFile(ts.MkAbs(args[1]))
	ts.Check(err)
	execStatements(ts, args[0], strings.Split(strings.TrimSpace(string(text)), ";\n")...)
}

func execStatements(ts *testscript.TestScript, addr string, statements ...string) {
	db, _, err := openDB(addr)
	ts.Check(err)
	db.SetMaxOpenConns(1)
	for _, statement := range statements {
		_, err = db.Exec(statement)
		ts.Check(err)
	}
	ts.Check(db.Close())
}

// startPooler starts a pooler in transaction mode in front of a database, and sets a
// variable to the address of the database behind the pooler: pooler NAME ADDRESS
func startPooler(t *testing.T) func(ts *testscript.TestScript, neg bool, args []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 2 {
			ts.Fatalf("usage: pooler NAME ADDRESS")
		}
		u, err := url.Parse(args[1])
		ts.Check(err)
		pooler := dbtest.PgBouncer(t, servers.PostgreSQL(t), "transaction")
		ts.Setenv(args[0], pooler.URL(strings.TrimPrefix(u.Path, "/")))
	}
}
