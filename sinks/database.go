package sinks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/waltz"
)

// ErrNoDatabase means that neither the file nor the options name a database.
var ErrNoDatabase = errors.New("no database: write target: sqlite://reports.db in the file, give --db, or set WALTZ_DB")

// dialectOf returns the kind of a database.
func dialectOf(db string) (sqldialect.Dialect, error) {
	if db == "" {
		return 0, ErrNoDatabase
	}
	d, err := sqldb.DialectOf(db)
	if err != nil {
		return 0, errors.New("the address of the database must begin with sqlite://, postgres:// or mysql://")
	}
	return sqldialect.Of(d), nil
}

// database is the target database of a sink. It holds no connection between calls.
type database struct {
	address string
	sink    string       // the sink's name
	log     *slog.Logger // may be nil
}

func (db database) dialect() (sqldialect.Dialect, error) { return dialectOf(db.address) }

// missingFile returns the path of an SQLite database that does not exist, and otherwise "".
func (db database) missingFile() (string, error) {
	if d, err := db.dialect(); err != nil || d != sqldialect.SQLite {
		return "", err
	}
	path, err := sqlite.Path(db.address)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return path, nil
	}
	return "", nil
}

// withRegistry calls do with the registry of the sink's database.
func (db database) withRegistry(do func(r *registry.Registry) error) error {
	d, err := db.dialect()
	if err != nil {
		return err
	}
	pool, err := sqldb.Share(db.address)
	if err != nil {
		return err
	}
	defer pool.Close()
	r, err := registry.Open(pool, d, db.logger(nil))
	if err == nil {
		err = do(r)
	}
	return err
}

// patiently is like withRegistry, for a change that readers can be in the way of.
func (db database) patiently(ctx context.Context, change func(r *registry.Registry) error) error {
	return db.withRegistry(func(r *registry.Registry) error {
		return db.waiter(nil).retry(ctx, func() error { return change(r) })
	})
}

// logger returns an applier's logger, or else that of the options.
func (db database) logger(ofApplier *slog.Logger) *slog.Logger {
	return cmp.Or(ofApplier, db.log, slog.Default())
}

func (db database) waiter(log *slog.Logger) *waiter {
	return &waiter{log: db.logger(log).With("sink", db.sink)}
}

// whileDown calls do again after the errors that a running view would retry.
func (db database) whileDown(ctx context.Context, log *slog.Logger, do func() error) error {
	job := retry.Job{Name: "open its tables", Pauses: retry.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}}
	defer job.Reset()
	for {
		err := do()
		if err == nil || !db.transient(err) {
			return err
		}
		pause := job.Failed(ctx, err)
		if ctx.Err() == nil {
			db.logger(log).Warn("the database does not answer, trying again", "sink", db.sink, "pause", pause, "error", err)
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// transient reports whether an error of the sink's database may pass.
func (db database) transient(err error) bool { return sqldb.Transient(db.address, err) }

// discard drops versions that readers don't see. Another process may have dropped them.
func (db database) discard(ctx context.Context, versions []int) error {
	for _, version := range versions {
		if err := db.patiently(ctx, func(r *registry.Registry) error { return r.Discard(ctx, db.sink, version) }); err != nil {
			return fmt.Errorf("drop the old version %d: %w", version, err)
		}
	}
	return nil
}

// checkFit implements [Sink.CheckFit].
func (db database) checkFit(ctx context.Context, log *waltz.Client, v *Version) error {
	if err := v.Check(ctx, log); err != nil {
		return err
	}
	return db.withRegistry(func(r *registry.Registry) error {
		rows, err := r.Rows(ctx, db.sink, v.Version)
		if err != nil {
			return err
		}
		return fitError(ctx, log, rows)
	})
}

// fitError returns why the rows of a version don't fit a log, or nil.
func fitError(ctx context.Context, log *waltz.Client, rows []driver.Row) error {
	worst := viewfit.Worst(viewfit.Check(ctx, log, rows))
	if worst.Verdict != viewfit.Ahead {
		return worst.Err
	}
	// The applier's text has a remedy for Go programs.
	return withRemedy(fmt.Errorf("%w: version %d of sink %s is ahead of the log in partition %d, or has other transactions there",
		applier.ErrDiverged, rows[0].Version, rows[0].Name, worst.Partition))
}

// withRemedy adds what helps to the error of a version that has diverged, or has stopped at a transaction's data.
func withRemedy(err error) error {
	stop, stopped := errors.AsType[*applier.TransactionError](err)
	if stopped && stop.Fault.Class == applier.ClassData && stop.InARow == 0 && !errors.Is(err, applier.ErrTooManyDead) {
		return fmt.Errorf("%w\nThe log keeps this transaction, so the same file stops there again.\n"+
			"To see its data: waltz log read --partition %d --from %d --to %[3]d\n"+
			"If the transaction is right, correct the file's fields, types or rules, and then: waltz sink rebuild --replace\n"+
			"If an index or a constraint that was added by hand refuses it, drop that, and start the sink.\n"+
			"To set it aside and continue, write \"errors: dead_letter\" in the file, and start the sink: waltz sink run", err, stop.Partition, stop.ID)
	}

	if !errors.Is(err, applier.ErrDiverged) {
		return err
	}
	return fmt.Errorf("%w\nTo build the sink's tables again from what the log has, and drop the old ones: waltz sink rebuild --replace --allow-incomplete", err)
}

// versions returns all versions of all sinks.
func (db database) versions(ctx context.Context) (all []registry.Version, err error) {
	err = db.withRegistry(func(r *registry.Registry) error {
		all, err = r.Versions(ctx)
		return err
	})
	return all, err
}
