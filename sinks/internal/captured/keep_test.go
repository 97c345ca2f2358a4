package captured

import (
	"cmp"
	"context"
	"database/sql"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

func (r *rig) number(query string) (n int) {
	r.Helper()
	r.must(r.db.QueryRowContext(r.ctx, query).Scan(&n))
	return n
}

// layout returns that of the newest version.
func (r *rig) layout() tables.Layout {
	v := r.newest()
	b, err := r.runner().Bind(&v.catalog.Catalog, v.Version)
	r.must(err)
	b.Layout.Keep(v.kept())
	return b.Layout
}

// rewriteDebits begins a copy, changes both tables, and waits until a new version has that change.
func (r *rig) rewriteDebits(amount int, ids ...int) {
	r.source.beginCopy(debits, true)
	r.source.writeManifest()
	r.source.book(amount, ids...)
	r.await("the new version has the change", func() bool {
		st, err := r.store.read(r.ctx)
		return err == nil && st.newest().LSN == r.source.lsn
	})
}

func TestNewVersionKeepsUnrelatedTables(t *testing.T) {
	testrun.Long(t)
	onTargets(t, 6, func(r *rig) {
		s := r.source
		r.file.views = append(r.file.views,
			rules.Derived{Name: "credited", Materialized: true, SQL: "SELECT id, amount FROM m_credits"})
		sink := r.start()
		r.settle()
		before := s.total()
		r.exec("UPDATE m_credits__v1 SET amount = 1001 WHERE id = 0") // a fill would bring this into the views
		needed := r.newest().Record

		r.rewriteDebits(20, 1, 2, 9)
		partition := capture.Region{{Columns: []int{1}, In: []string{"5"}}}
		s.commit(capture.Change{Op: capture.Clear, Table: s.manifest.Tables[credits].ID, Cells: partition.Cells()})
		delete(s.rows[credits], 5)
		delete(s.rows[debits], 5)
		r.rewriteDebits(0, 3)
		r.wantTotal(before)
		assert.Equal(r, before, r.number("SELECT sum(amount) FROM credited"))
		assert.LessOrEqual(r, sink.Needed(), needed)

		sink.stop()
		r.file.views[0].SQL = "SELECT 0 AS off, -sum(amount) AS total FROM m_debits"
		sink = r.start()
		r.settle()
		assert.Equal(r, s.total(), r.number("SELECT sum(amount) FROM credited"))
		s.book(5, 4, 10)
		r.settle()
		assert.Equal(r, s.total(), r.number("SELECT sum(amount) FROM credited"))
		assert.Equal(r, s.total()+1000, r.number("SELECT sum(amount) FROM m_credits__v1"))

		l := r.layout()
		steps := func() []string {
			found, err := (&fill.Filler{Store: l.Store(), DB: r.db}).Objects(r.ctx)
			r.must(err)
			return found.Tables()
		}
		r.await("the old steps are dropped", func() bool { return len(steps()) == len(fill.TableNames(l.Store(), l.ViewPlan())) })
		sink.stop()
		r.must(r.store.DropAll(r.ctx))
		assert.Empty(r, steps())
		mirrors, err := r.store.registry.Catalog().Prefixed(r.ctx, "m_", "none")
		r.must(err)
		assert.Empty(r, mirrors)
	})
}

// guardingRunner gives the views balance and credited the guards against unstorable amounts.
func (r *rig) guardingRunner() *Runner {
	runner := r.runner()
	bind := runner.Bind
	runner.Bind = func(c *capture.Catalog, version int, _ ...binding.Invalid) (*Bound, error) {
		b, err := bind(c, version)
		if r.store.dialect != sqldialect.PostgreSQL {
			amounts := []string{unstorable.Column(c.Tables[credits].ID, 2), unstorable.Column(c.Tables[debits].ID, 2)}
			b.Layout.Sink.Guarded = map[string][]string{"balance": amounts, "credited": amounts[:1]}
			b.Layout.Sink.TableIDs = map[string]int64{"m_credits": c.Tables[credits].ID, "m_debits": c.Tables[debits].ID}
		}
		return b, err
	}
	return runner
}

func TestAReaderOfAKeptViewHoldsUpNothing(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onTargets(t, 4, func(r *rig) {
		r.file.views = append(r.file.views, rules.Derived{Name: "credited", Materialized: true, SQL: "SELECT id AS balance, amount FROM m_credits"})
		r.run(r.guardingRunner())
		r.settle()
		r.exec("CREATE VIEW own AS SELECT amount FROM credited")
		reader, err := r.db.BeginTx(r.ctx, &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelRepeatableRead})
		r.must(err)
		read := func() (total int) {
			r.must(reader.QueryRow("SELECT sum(amount) FROM own").Scan(&total))
			return total
		}
		before := read()
		for i := range 2 {
			r.rewriteDebits(8+i, 1)
			r.settle()
			assert.Equal(r, r.source.total(), r.number("SELECT sum(amount) FROM own"))
			assert.Equal(r, before, read())
		}
		r.must(reader.Rollback())
	})
}

func TestUnstorableValuesStayWithAKeptMirror(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.run(r.guardingRunner())
	r.settle()
	for _, table := range r.source.manifest.Tables {
		entries := map[string]*unstorable.Entry{hashOf([]rules.Value{{Int: 2}}): {Reason: "NaN in " + table.Name}}
		r.must(r.store.list(1).Write(r.ctx, r.store.pool(), unstorable.Column(table.ID, 2), entries))
	}
	r.rewriteDebits(8, 1)
	r.source.finishCopies()
	r.await("the old version is dropped", func() bool { return r.number("SELECT min(version) FROM "+r.store.positions) == 2 })
	assert.Equal(r, 1, r.number("SELECT count(*) FROM "+r.store.list(0).Table()))
	shown, err := r.store.registry.Find(r.ctx, r.store.sink, 2)
	r.must(err)
	failures, err := viewhost.Unstorable(r.ctx, r.store.pool(), shown.Views(), false)
	r.must(err)
	assert.Equal(r, "NaN in credits", failures["balance"].Reason)

	r.rewriteDebits(9, 2)
	_, err = r.read()
	assert.ErrorContains(r, err, "NaN in credits")
	r.settle()
}

func TestAnUnpublishedVersionNeitherBreaksNorHeals(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.file.views = append(r.file.views, rules.Derived{
		Name: "parsed", Materialized: true, SQL: "SELECT id, json(CASE amount WHEN -77 THEN '{' ELSE '1' END) AS value FROM m_debits",
	})
	sink := r.start()
	r.settle()
	old := r.layout()
	r.rewriteDebits(77, 1)
	sink.stop()
	r.must(old.Store().Mark(r.ctx, r.store.pool(), upkeep.Broken{old.ViewPlan().Result("balance"): {Reason: "earlier"}}))
	assert.ErrorIs(r, viewhost.New(r.store.registry, r.layout()).Promote(r.ctx, true, "1 = 0"), errChanged)
	_, err := r.read()
	assert.ErrorContains(r, err, "is broken: earlier")
	assert.Equal(r, 4, r.number("SELECT count(*) FROM parsed"))
	r.start()
	r.settle()
	assert.ErrorContains(r, r.db.QueryRow("SELECT id FROM parsed").Scan(new(int)), "is broken")
}

func TestCatchUpBreaksOnlyTheViewThatFails(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.file.views = append(r.file.views, rules.Derived{
		Name: "parsed", Materialized: true, SQL: "SELECT id, json(CASE amount WHEN 77 THEN '{' ELSE '1' END) AS value FROM m_credits",
	})
	r.start()
	r.settle()
	for range 2 {
		r.rewriteDebits(77, 1)
		r.settle()
		assert.ErrorContains(r, r.db.QueryRow("SELECT id FROM parsed").Scan(new(int)), "is broken")
	}
}

func TestLogDiscardsWhatAKeptMirrorLacks(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.start()
	r.settle()
	r.rewriteDebits(8, 1)
	r.source.log.first.Store(int64(r.newest().Record))
	r.settle()
	r.wantInherited(false, false)
}

// MySQL swaps the views before the commit of the catch-up.
func TestDeathBetweenSwapAndCommit(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	r := newRig(t, "mariadb", 4)
	r.file.views = append(r.file.views, rules.Derived{Name: "credited", Materialized: true, SQL: "SELECT id, amount FROM m_credits"})
	sink := r.start()
	r.settle()
	r.rewriteDebits(8, 1)
	sink.stop()

	host := viewhost.New(r.store.registry, r.layout())
	host.Within = func(ctx context.Context, publish func(sqltable.Conn) error) error {
		return sqltable.InTransaction(ctx, r.db, func(tx sqltable.Conn) error { return cmp.Or(publish(tx), assert.AnError) })
	}
	assert.ErrorIs(r, host.Promote(r.ctx, true), assert.AnError)
	_, err := r.store.registry.Settled(r.ctx, r.store.sink)
	r.must(err)
	for _, view := range []string{"balance", "m_debits", "waltz_progress_reports"} {
		assert.ErrorContains(r, r.db.QueryRow("SELECT count(*) FROM "+view).Scan(new(int)), "new_version_is_being_published", view)
	}
	assert.Equal(r, 10, r.number("SELECT sum(amount) FROM credited"))
	r.start()
	r.settle()
	assert.Equal(r, 16, r.number("SELECT sum(amount) FROM credited"))
}

func TestAnUnusedColumnLeavesTheTarget(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.file.columns = []string{"id", "amount", "note"}
	r.settleWith(r.store)
	r.file.columns = r.file.columns[:2]
	r.source.book(8, 1)
	r.settleWith(r.store)
	r.wantInherited(true, true)
	assert.Zero(r, r.number(`SELECT count(*) FROM sqlite_schema WHERE sql LIKE '%"note"%'`))
}

// watchedLog calls a function before each read.
type watchedLog struct {
	Log
	before func()
}

func (l watchedLog) Read(ctx context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error] {
	l.before()
	return l.Log.Read(ctx, p, first, last)
}

// The catch-up begins only when it can be published. It shows its progress, and readers see the old state meanwhile.
func TestCatchUpWaitsForReaders(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onTargets(t, 4, func(r *rig) {
		r.file.views = append(r.file.views, rules.Derived{Name: "removed", SQL: "SELECT id FROM m_debits"})
		sink := r.start()
		r.settle()
		r.rewriteDebits(8, 1, 2, 3)
		sink.stop()
		r.file.views = r.file.views[:1]
		leave := func() { r.exec("DROP VIEW own") }
		if r.store.dialect == sqldialect.SQLite { // there only a reader's view can be in the way
			r.exec("CREATE VIEW own AS SELECT id FROM removed")
		} else {
			reader, err := r.db.BeginTx(r.ctx, nil)
			r.must(err)
			_, err = reader.Exec("SELECT * FROM balance")
			r.must(err)
			leave = func() { r.must(reader.Rollback()) }
		}
		var refused, begun atomic.Bool
		runner := r.runner()
		runner.checked = r.newest().ID
		waits := runner.Waits
		runner.Waits = func(err error) bool {
			refused.Store(true)
			return waits(err)
		}
		runner.reader.Log = watchedLog{r.source.log, func() {
			if strings.Contains(runner.Monitor.Status().Detail, "are left") && !begun.Swap(true) {
				total, err := r.read()
				assert.NoError(r, err)
				assert.Equal(r, 10, total)
			}
		}}
		r.run(runner)
		r.source.finishCopies()
		r.await("the publication is refused", refused.Load)
		assert.False(r, begun.Load())
		leave()
		r.settle()
		assert.True(r, begun.Load())
	})
}

// Without isolation, a view that fails on the mixed state would never be filled.
func TestAViewThatFailsOnlyOnTheMixedState(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.file.views = append(r.file.views, rules.Derived{
		Name: "paired", Materialized: true,
		SQL: "SELECT c.id FROM m_credits c JOIN m_debits d ON d.id = c.id WHERE json(CASE c.amount + d.amount WHEN 0 THEN '1' ELSE '{' END) = '1'",
	})
	runner := r.runner()
	bind := runner.Bind
	runner.Bind = func(c *capture.Catalog, version int, _ ...binding.Invalid) (*Bound, error) {
		b, err := bind(c, version)
		b.Layout.Sink.MarkBroken = false
		return b, err
	}
	sink := r.run(runner)
	r.settle()
	r.rewriteDebits(8, 1)
	r.source.finishCopies()
	r.await("a version that keeps nothing", func() bool {
		assert.Empty(r, sink.Status().Problem)
		return sink.Status().Version == 3
	})
	r.wantTotal(16)
	r.wantInherited(true, true)
}

// The steps that readers see depend on the clock, and a later version may keep them.
func TestANewVersionLeavesTheClockAlone(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.file.views = append(r.file.views, rules.Derived{Name: "due", Materialized: true, SQL: "SELECT id FROM m_debits WHERE amount < unixepoch(CURRENT_TIMESTAMP)"})
	sink := r.start()
	r.settle()
	r.rewriteDebits(8, 1)
	sink.stop()
	l, then := r.layout(), time.Unix(6000, 0)
	r.must(l.Store().SetClock(r.ctx, r.store.pool(), l.ViewPlan().Clock(), then))
	assert.ErrorIs(r, viewhost.New(r.store.registry, l).Promote(r.ctx, true, "1 = 0"), errChanged)
	clock, err := l.Store().Clock(r.ctx, r.store.pool(), l.ViewPlan().Clock())
	r.must(err)
	assert.WithinDuration(r, then, clock, 0)
}
