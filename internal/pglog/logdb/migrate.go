package logdb

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"io/fs"
	"testing/fstest"

	"github.com/pressly/goose/v3"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

//go:embed migrations/*.sql
var migrations embed.FS

// knownVersion returns the number of the last migration.
func knownVersion() int64 {
	entries, _ := migrations.ReadDir("migrations") // they are embedded
	version, _ := goose.NumericComponent(entries[len(entries)-1].Name())
	return version
}

// migrationFiles returns the migrations for the log's schema.
func (db *DB) migrationFiles() fs.FS {
	files := fstest.MapFS{}
	entries, _ := migrations.ReadDir("migrations") // they are embedded
	for _, entry := range entries {
		text, _ := migrations.ReadFile("migrations/" + entry.Name())
		closing := "\n-- +goose StatementBegin\n" + sqlcatalog.CloseNew() + ";\n-- +goose StatementEnd\n"
		files[entry.Name()] = &fstest.MapFile{Data: []byte(db.SQL(string(text)) + closing)}
	}
	return files
}

// migrate applies the missing migrations. Any number of processes may do that at once.
func (db *DB) migrate(ctx context.Context) error {
	pool := pgdial.Open(db.config, pgdial.Use{}).Group(connlimit.Log, 0, nil).DB()
	defer pool.Close()
	provider, err := goose.NewProvider(goose.DialectPostgres, pool, db.migrationFiles(),
		goose.WithTableName(versionTable), goose.WithDisableGlobalRegistry(true), goose.WithLogger(goose.NopLogger()),
		goose.WithSessionLocker(transactionLock{db, ctx}), goose.WithIsolateDDL(true))
	if err != nil {
		return err
	}
	for _, source := range provider.ListSources() { // Up would create the version table without the lock
		if _, err := provider.ApplyVersion(ctx, source.Version, true); err != nil && !errors.Is(err, goose.ErrAlreadyApplied) {
			return err
		}
	}
	return nil
}

// transactionLock puts all that goose does for a migration into one transaction, which holds a lock.
// So it works behind a pooler, and the server rolls back for a process that dies or freezes.
type transactionLock struct {
	db  *DB
	ctx context.Context // goose unlocks with a context that never ends
}

// SessionLock implements goose's SessionLocker. It also creates the schema.
func (l transactionLock) SessionLock(ctx context.Context, conn *sql.Conn) error {
	// CREATE SCHEMA IF NOT EXISTS would need the right to create schemas.
	_, err := conn.ExecContext(ctx, begin+";"+localTimeouts+l.db.SQL(`;
		SET LOCAL idle_in_transaction_session_timeout = '5s';
		SET LOCAL DateStyle = ISO; -- goose reads a timestamp as text
		SELECT pg_advisory_xact_lock(hashtextextended('waltz log {schema}', 0));
		DO $$ BEGIN
			IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = '`+l.db.schema+`') THEN
				CREATE SCHEMA {schema};
			END IF;
		END $$;
		SET LOCAL search_path = {schema}`))
	return err
}

// SessionUnlock implements goose's SessionLocker. After a failed statement, COMMIT rolls back.
// If the context has stopped goose between two statements, COMMIT is not sent.
func (l transactionLock) SessionUnlock(_ context.Context, conn *sql.Conn) error {
	_, err := conn.ExecContext(l.ctx, "COMMIT")
	return err
}
