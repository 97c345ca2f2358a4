package migrations

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

//go:embed sqlite/*.sql postgres/*.sql mysql/*.sql
var files embed.FS

// Dialect is a kind of database.
type Dialect string

// The dialects. MySQL includes MariaDB.
const (
	SQLite   Dialect = "sqlite"
	Postgres Dialect = "postgres"
	MySQL    Dialect = "mysql"
)

// The names of the tables that this package itself needs.
const (
	VersionTable = "waltz_migrations"
	LockTable    = "waltz_schema_lock"
	// FormerVersionTable has the versions up to 5 in a database of an earlier release. It stays unchanged, so that
	// the processes of 0.9.0 still start there.
	FormerVersionTable = "waltz_schema_version"
)

// Inspectable is the oldest version of the schema that the status and the operator's commands can read.
const Inspectable = 5

// allTables is the migration that only creates the tables which are missing. It can be repeated.
const allTables = 6

// Options of a migrator. The zero value works.
type Options struct {
	// Logger gets a line at the level debug for each migration that was applied. Default slog.Default().
	Logger *slog.Logger
}

// Migrator migrates one database. Use [New] to make one. Its methods may be called
// concurrently, and in several processes at the same time.
type Migrator struct {
	db      *sql.DB
	dialect Dialect
	log     *slog.Logger
	table   string // has the versions
	files   fs.FS
	known   []Migration
	lease   time.Duration // of the lock
}

// Migration is one migration of the schema.
type Migration struct {
	Version int64
	Name    string // name of its file
	Applied bool
}

// SchemaError means that the schema is older or newer than the one that this version
// of the module needs.
type SchemaError struct {
	Database, Known int64 // versions
	Pending         []Migration
}

func (e *SchemaError) Error() string {
	if e.Database > e.Known {
		return fmt.Sprintf("the schema of Waltz's tables is at version %d, newer than the %d that this program knows: upgrade the program, because a schema is never downgraded", e.Database, e.Known)
	}
	return fmt.Sprintf("the schema of Waltz's tables is at version %d of %d, or this user can't see all of them; pending: %s: %s", e.Database, e.Known, e.names(), viewstate.OwnerRemedy)
}

func (e *SchemaError) names() string {
	return xslices.Join(e.Pending, ", ", func(m Migration) string { return m.Name })
}

// New returns a migrator for a database. It does not connect. The caller closes db.
func New(db *sql.DB, dialect Dialect, o Options) (*Migrator, error) {
	if dialect != SQLite && dialect != Postgres && dialect != MySQL {
		return nil, fmt.Errorf("migrations: unknown dialect %q: want sqlite, postgres or mysql", dialect)
	}
	sub, err := fs.Sub(files, string(dialect))
	if err != nil {
		return nil, fmt.Errorf("migrations: %w", err)
	}
	m := &Migrator{db: db, dialect: dialect, log: cmp.Or(o.Logger, slog.Default()), table: VersionTable, files: sub, lease: lockLease}
	p, err := m.provider()
	if err != nil {
		return nil, err
	}
	for _, s := range p.ListSources() {
		m.known = append(m.known, Migration{Version: s.Version, Name: s.Path})
	}
	return m, nil
}

// Known returns the version of the schema that this module needs.
func (m *Migrator) Known() int64 { return m.known[len(m.known)-1].Version }

func (m *Migrator) provider() (*goose.Provider, error) {
	return newProvider(m.db, m.dialect, m.files, m.table, false)
}

func newProvider(db *sql.DB, d Dialect, files fs.FS, table string, registry bool) (*goose.Provider, error) {
	dialect := map[Dialect]database.Dialect{SQLite: goose.DialectSQLite3, Postgres: goose.DialectPostgres, MySQL: goose.DialectMySQL}[d]
	p, err := goose.NewProvider(dialect, db, files,
		goose.WithTableName(table), goose.WithDisableGlobalRegistry(!registry), goose.WithLogger(goose.NopLogger()))
	if err != nil {
		return nil, fmt.Errorf("migrations: %w", err)
	}
	return p, nil
}

// Up applies the pending migrations and returns them. If the schema is up to date, it
// does nothing and needs no lock. If a migration fails, Up returns the error together
// with those that it has applied. Call it again to go on from there. If the schema is
// newer than this module, the error is a [*SchemaError].
func (m *Migrator) Up(ctx context.Context) ([]Migration, error) {
	before := m.Check(ctx)
	if !pending(before) {
		return nil, before
	}
	var done []Migration
	err := newRowLock(m.db, m.dialect, m.lease).while(ctx, func(ctx context.Context) (err error) {
		done, err = m.up(ctx)
		return err
	})
	if err != nil && m.Check(ctx) == nil { // another instance was faster, or only the lock could not be released
		m.log.Warn("there was an error, but the schema is up to date", "error", err)
		err = nil
	}
	if e, is := errors.AsType[*SchemaError](before); is && err != nil && len(done) == 0 {
		err = fmt.Errorf("%w; pending: %s; if this user may not migrate: %s", err, e.names(), viewstate.OwnerRemedy)
	}
	return done, err
}

// While calls do while no other process migrates this database through this package. Package
// sinks creates its tables in it. If the lock is lost, do's context ends. Call Up first, so
// that the tables of Waltz exist.
func (m *Migrator) While(ctx context.Context, do func(context.Context) error) error {
	return newRowLock(m.db, m.dialect, m.lease).while(ctx, do)
}

// up does the work while the lock is held. It checks the schema again, because
// another process may have migrated it in the meantime. goose would not notice a
// newer schema.
func (m *Migrator) up(ctx context.Context) ([]Migration, error) {
	if err := m.Check(ctx); !pending(err) {
		return nil, err
	}
	if err := m.createVersionTable(ctx); err != nil {
		return nil, err
	}
	if err := m.alignVersions(ctx); err != nil {
		return nil, err
	}
	p, err := m.provider()
	if err != nil {
		return nil, err
	}
	results, err := p.Up(ctx)
	if partial, is := errors.AsType[*goose.PartialError](err); is {
		results = partial.Applied
		err = fmt.Errorf("%s failed, the ones before it are applied; the next attempt goes on from there: %w", partial.Failed.Source.Path, partial.Err)
	}
	if err != nil {
		err = fmt.Errorf("migrations: %w", err)
	}
	var done []Migration
	for _, r := range results {
		done = append(done, Migration{r.Source.Version, r.Source.Path, true})
		m.log.Debug("migration applied", "file", r.Source.Path, "took", r.Duration)
	}
	return done, err
}

// createVersionTable creates the version table as goose would. On MySQL, goose must not do
// it itself. If the process crashed after goose has created the table and before it has
// inserted the first row, goose would fail for ever.
func (m *Migrator) createVersionTable(ctx context.Context) error {
	if _, err := m.db.ExecContext(ctx, m.createVersions()); err != nil {
		return fmt.Errorf("migrations: create %s: %w", m.table, err)
	}
	var rows int
	err := m.db.QueryRowContext(ctx, "SELECT count(*) FROM "+m.table).Scan(&rows)
	if err == nil && rows == 0 {
		_, err = m.db.ExecContext(ctx, m.insertVersions(0))
	}
	if err != nil {
		return fmt.Errorf("migrations: first row of %s: %w", m.table, err)
	}
	return nil
}

// alignVersions makes the version table, which is all that goose reads, agree with [Migrator.applied]. It adopts the
// rows of the former version table, and deletes those of migrations that are pending again.
func (m *Migrator) alignVersions(ctx context.Context) error {
	applied, err := m.applied(ctx)
	if err != nil {
		return err
	}
	recorded, err := m.versionsIn(ctx, m.table)
	if err != nil {
		return err
	}

	var statements []string
	if version := latest(applied); latest(recorded) > version {
		statements = append(statements, fmt.Sprintf("DELETE FROM %s WHERE id > 0 AND version_id > %d", m.table, version))
	}
	adopted := slices.DeleteFunc(applied, func(version int64) bool { return slices.Contains(recorded, version) })
	if len(adopted) > 0 {
		statements = append(statements, m.insertVersions(adopted...))
	}
	for _, statement := range statements {
		if _, err := m.db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("migrations: write %s: %w", m.table, err)
		}
	}
	return nil
}
