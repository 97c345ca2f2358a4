package captured

import (
	"cmp"
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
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
	onTargets(t, 6, func(r *rig) {
		s := r.source
		r.file.columns = []string{"id", "amount", "note"}
		r.file.views = append(r.file.views,
			rules.Derived{Name: "credited", Materialized: true, SQL: "SELECT id, amount FROM m_credits"})
		sink := r.start()
		r.settle()
		before := s.total()
		r.exec("UPDATE m_credits__v1 SET amount = 1001 WHERE id = 0") // a fill would bring this into the views
		needed := r.newest().Record

		r.rewriteDebits(20, 1, 2, 9)
		r.rewriteDebits(0, 3)
		r.wantTotal(before)
		assert.Equal(r, before, r.number("SELECT sum(amount) FROM credited"))
		assert.LessOrEqual(r, sink.Needed(), needed)

		sink.stop()
		r.file.columns = r.file.columns[:2]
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
