package captured

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// rig is a source, its log and a target.
type rig struct {
	*testing.T
	ctx     context.Context
	source  *source
	address string
	db      *sql.DB
	store   *Store
	file    file // of the instances that start next
}

// file stands for a sink file.
type file struct {
	columns []string
	views   []rules.Derived
	refusal error // of its check
}

func balanceFile() file {
	return file{columns: []string{"id", "amount"}, views: []rules.Derived{{
		Name: "balance", Materialized: true,
		SQL: "SELECT sum(amount) AS off, sum(credit) AS total FROM (SELECT amount, amount AS credit FROM m_credits UNION ALL SELECT amount, 0 FROM m_debits) AS booked",
	}}}
}

func newRig(t *testing.T, system string, rows int) *rig {
	t.Parallel()
	r := &rig{T: t, source: newSource(newLog("first"), rows), file: balanceFile()}
	r.resetDeadline()
	switch system {
	case "postgresql":
		r.address = servers.PostgreSQL(t).NewDatabase(t)
	case "mariadb":
		r.address = servers.MariaDB(t).NewDatabase(t)
	default:
		r.address = "sqlite://" + t.TempDir() + "/target.db"
	}
	var err error
	r.db, err = sqldb.Open(r.address)
	r.must(err)
	t.Cleanup(func() { r.must(r.db.Close()) })
	dialect, err := sqldb.DialectOf(r.address)
	r.must(err)
	registry, err := registry.Open(r.db, sqldialect.Of(dialect), slog.New(slog.DiscardHandler))
	r.must(err)
	r.store = NewStore(registry, "reports")
	return r
}

// resetDeadline gives the rest of the test the full time. No instance may be running.
func (r *rig) resetDeadline() {
	ctx, cancel := context.WithTimeout(r.Context(), 3*time.Minute)
	r.Cleanup(cancel)
	r.ctx = ctx
}

// onTargets runs a test on each kind of database.
func onTargets(t *testing.T, rows int, test func(r *rig)) {
	t.Parallel()
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) { test(newRig(t, system, rows)) })
	}
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) exec(statement string) {
	r.Helper()
	_, err := r.db.ExecContext(r.ctx, statement)
	r.must(err)
}

func (f file) bind(d sqldialect.Dialect, keeper *upkeep.Keeper) Binder {
	return func(catalog *capture.Catalog, version int, _ ...binding.Invalid) (*Bound, error) {
		sink := &rules.Sink{Name: "reports", Version: version, Derived: f.views, MarkBroken: true}
		b := &Bound{Database: catalog.Database}
		b.Layout = tables.Layout{Sink: sink, Dialect: d, Partitions: 1, Automatic: true, Plans: new(tables.Plans), Keeper: keeper}
		b.Check = func(ctx context.Context, r *registry.Registry) error {
			return errors.Join(f.refusal, viewhost.New(r, b.Layout).Installer().Check(ctx))
		}
		for _, t := range catalog.Tables {
			mirror := Source{Table: t}
			var columns []rules.Column
			for _, name := range f.columns {
				c := t.Column(name)
				if c == nil {
					return nil, fmt.Errorf("table %s has no column %s", t.Name, name)
				}
				typed, err := sourcetypes.Target{Dialect: d, Sink: sink.Name}.Column(&t, c)
				if err != nil {
					return nil, err
				}
				mirror.Columns = append(mirror.Columns, c.Number)
				columns = append(columns, rules.Column{Name: name, Type: typed.Type})
			}
			b.Mirrors = append(b.Mirrors, mirror)
			sink.Views = append(sink.Views, rules.NewMirror("m_"+t.Name, columns, 1).View)
		}
		return b, nil
	}
}

func (r *rig) runner() *Runner {
	log := slog.New(slog.NewTextHandler(r.Output(), nil))
	waits := func(err error) bool {
		_, is := errors.AsType[*registry.InUseError](err)
		return is || errors.Is(err, fill.ErrOvertaken) || errors.Is(err, errChanged)
	}
	transient := func(err error) bool { return sqldb.Transient(r.address, err) }
	source := r.source.log
	runner := NewRunner(r.store, Options{
		Log: source, Capture: name, DB: r.address, Logger: log, Monitor: new(Monitor),
		Applier: applier.Options{Logger: log, Internal: viewtuning.Options{StopGrace: time.Nanosecond}},
		Host: Host{
			Bind: r.file.bind(r.store.dialect, new(upkeep.Keeper)),
			Maintainer: func(l tables.Layout) *maintain.Maintainer {
				return &maintain.Maintainer{Layout: l, Source: source, Log: log, Waits: waits, Transient: transient, Seen: new(atomic.Pointer[fill.States])}
			},
			Waits: waits, Transient: transient, CapturerProblem: func() string { return "" }, CapturerStandsBy: func() bool { return false },
		},
	})
	runner.poll = 40 * time.Millisecond
	return runner
}

// instance is a running sink.
type instance struct {
	*Monitor
	stop func()
}

func (r *rig) start() instance { return r.run(r.runner()) }

func (r *rig) run(runner *Runner) instance {
	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := runner.Run(ctx); err != nil {
			r.Error(err)
		}
	})
	stop := func() {
		cancel()
		running.Wait()
	}
	r.Cleanup(stop)
	return instance{runner.Monitor, stop}
}

// await waits for a condition. Meanwhile the capturer answers requests.
func (r *rig) await(what string, is func() bool) {
	r.Helper()
	for !is() {
		if r.Failed() {
			r.FailNow()
		}
		r.source.do(r.source.answer)
		if retry.Sleep(r.ctx, 15*time.Millisecond) != nil {
			r.Fatalf("never happened: %s; status: %+v", what, r.status())
		}
	}
}

func (r *rig) status() Status {
	status, _, _ := r.store.Status(context.Background()) // the tables may be in the making
	return status
}

// read returns the total that readers see. It fails the test if they see half a transaction or a partial copy.
func (r *rig) read() (total int, err error) {
	var off int
	err = r.db.QueryRowContext(r.ctx, "SELECT coalesce(off, 0), coalesce(total, 0) FROM balance").Scan(&off, &total)
	if off != 0 {
		r.Errorf("readers see a balance that is off by %d", off)
	}
	return total, err
}

func (r *rig) wantTotal(want int) {
	r.Helper()
	if total, err := r.read(); total != want || err != nil {
		r.Fatalf("readers see %d, %v; want %d", total, err, want)
	}
}

// wantNothing checks that readers get an error, as they must until the first copy is complete.
func (r *rig) wantNothing() {
	r.Helper()
	if _, err := r.read(); err == nil {
		r.Fatal("readers see a partial copy")
	}
}

// settle finishes all copies, and waits until readers see the source's state in the only version.
func (r *rig) settle() {
	r.Helper()
	r.await("readers see the source's state", func() bool {
		r.source.do(r.source.finishCopies)
		total, err := r.read()
		if err != nil || total != r.source.total() {
			return false
		}
		st, err := r.store.read(r.ctx)
		if err != nil || len(st.positions) != 1 || len(st.installed) != 1 {
			return false
		}
		p := st.newest()
		return p.Shown && !p.Ended && p.Rebuilds == st.rebuilds && p.Record >= r.source.manifest.ID
	})
}

func (r *rig) newest() *version {
	r.Helper()
	st, err := r.store.read(r.ctx)
	r.must(err)
	v, err := r.store.load(r.ctx, st.newest())
	r.must(err)
	return v
}

// wantInherited checks which mirrors the newest version has taken from the one before.
func (r *rig) wantInherited(credits, debits bool) {
	r.Helper()
	if m := r.newest().Mirrors; m[0].Inherited != credits || m[1].Inherited != debits {
		r.Errorf("inherited: %t and %t, want %t and %t", m[0].Inherited, m[1].Inherited, credits, debits)
	}
}
