package captured

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

func TestAuditTellsDeletesOfTheLogFromOthers(t *testing.T) {
	onTargets(t, 6, func(r *rig) {
		runner := r.runner()
		r.run(runner)
		r.settle()
		v := r.newest()
		b, err := runner.Bind(&v.catalog.Catalog, v.Version)
		r.must(err)
		mirrors, err := decodersOf(v, b)
		r.must(err)
		a := &auditor{writer: &writer{store: r.store, reader: runner.reader, version: v}, layout: b.Layout, mirror: mirrors[v.Mirrors[credits].Table]}
		book := func(amount int, ids ...int) {
			r.source.book(amount, ids...)
			r.settle()
		}
		require.False(r, a.lostRows(r.ctx))
		require.Len(r, a.sample, 6)
		book(0, 1)
		require.False(r, a.lostRows(r.ctx), "a delete")
		for _, rows := range r.source.rows {
			clear(rows)
		}
		r.source.commit(capture.Change{Op: capture.Truncate, Table: v.Mirrors[credits].Table}, capture.Change{Op: capture.Truncate, Table: v.Mirrors[debits].Table})
		book(100, 7, 8, 9)
		require.False(r, a.lostRows(r.ctx), "a truncate")

		r.exec("DELETE FROM " + b.Layout.Table(a.mirror.changes.View) + " WHERE id = 7")
		require.True(r, a.lostRows(r.ctx), "while the source is idle")
		r.source.book(0, 8)
		r.await("the delete", func() bool { return r.newest().Record > a.at })
		require.True(r, a.lostRows(r.ctx), "beside a delete of the source")
		r.must(a.markDamaged(r.ctx))
		require.Equal(r, []string{a.mirror.Name}, r.newest().Damaged)
		a.at += 1000
		require.False(r, a.lostRows(r.ctx), "after a failover")
	})
}

func TestDamageIsReportedUntilARebuild(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	runner := r.runner()
	runner.poll /= 8
	r.run(runner)
	r.settle()
	damaged := func() bool {
		var state heartbeat.State
		runner.Describe(r.ctx, &state)
		return len(state.Damaged) > 0
	}
	v := r.newest()
	r.await("the finding", func() bool {
		r.exec("UPDATE " + v.Mirrors[credits].Name + "__v1 SET id = id + 10") // whenever the first sample is taken
		return damaged()
	})
	b, err := runner.Bind(&v.catalog.Catalog, v.Version+1)
	r.must(err)
	require.NotEmpty(t, planVersion(b, &capture.Head{Manifest: v.catalog}, r.newest()).version.Damaged, "a version that inherits the rows")
	r.must(r.store.request(r.ctx, new(Rebuild)))
	r.settle()
	r.await("its end", func() bool { return !damaged() })
}
