package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/remember"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// View is an applier on SQLite. [Open] returns one.
type View = applier.Applier[Tx, Snapshot]

// Handler applies one kind of transaction on SQLite. Use applier.On or
// applier.OnBatch to make one.
type Handler = applier.Handler[Tx]

// Open opens a view in a file, and creates the file if there is none. It also creates
// or updates the tables that Waltz needs, or only checks them (see
// [applier.Options]). Call [applier.Applier.Run] to apply the log.
//
// file is a path or an address: see [Path].
//
// The errors are those of the file and of [applier.Open], and
// [*migrations.SchemaError].
func Open(ctx context.Context, client *waltz.Client, file string, o applier.Options, handlers ...Handler) (*View, error) {
	return OpenLog(ctx, applier.FromClient(client), file, o, handlers...)
}

// OpenLog is like [Open], but for any log, such as one that a test makes.
func OpenLog(ctx context.Context, log applier.Log, file string, o applier.Options, handlers ...Handler) (*View, error) {
	path, err := Path(file)
	if err != nil {
		return nil, err
	}
	if err := migrate(ctx, path, o); err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	db, err := openDatabase(path)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return remember.Open(ctx, log, db, o, handlers...)
}

// OpenDB opens a pool of database/sql on a file, with the settings of the applier's
// own connections. Use it for the application's migrations, and to read the tables.
// The caller closes it.
func OpenDB(file string) (*sql.DB, error) {
	path, err := Path(file)
	if err != nil {
		return nil, err
	}
	c, err := newConnector(path)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return sql.OpenDB(c), nil
}

// fullSync makes macOS empty the drive's cache, which its fsync does not. Other systems ignore the setting.
const fullSync = "fullfsync(1)"

// dsn returns the driver's name for a file, with the settings of every connection.
// Times are stored in the format that SQLite's own functions read.
func dsn(path string) string {
	q := url.Values{
		"_pragma": {
			"busy_timeout(5000)", "journal_mode(wal)", "synchronous(full)", fullSync, "foreign_keys(1)",
			"temp_store(memory)", fmt.Sprintf("cache_size(-%d)", membudget.Fit(16<<20)>>10),
		},
		"_txlock":      {"immediate"},
		"_time_format": {"sqlite"},
	}
	return fileurl.New("file", path, q.Encode())
}

func migrate(ctx context.Context, path string, o applier.Options) error {
	db, err := OpenDB(path)
	if err != nil {
		return err
	}
	return tables.Migrate(ctx, db, migrations.SQLite, o)
}
