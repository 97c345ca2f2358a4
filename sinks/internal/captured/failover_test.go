package captured

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/lossydb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
)

// A failover takes the target back to when its first copy was not complete.
func TestFailoverLosesThePromotion(t *testing.T) {
	r := newRig(t, "sqlite", 10)
	r.applyPartialCopy()
	back := lossydb.Open(t, r.address).Save()
	sink := r.start()
	r.settle()
	r.await("the end of the promotion", func() bool { return sink.Status().State == Following })
	back()
	r.settle()
}

func TestFailoverThatLosesAVersionIsNoAlarm(t *testing.T) {
	r := newRig(t, "sqlite", 10)
	runner := r.runner()
	var logged strings.Builder
	runner.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	runner.Applier.Logger = runner.Logger
	sink := r.start()
	r.settle()
	sink.stop()
	back := lossydb.Open(t, r.address).Save()
	sink = r.start()
	r.rewriteDebits(7, 1)
	r.settle()
	sink.stop()
	runner.poll = time.Hour // so the applier meets the loss first
	sink = r.run(runner)
	r.await("the start", func() bool { return sink.Status().State == Following })
	back()
	r.source.do(func() { r.source.book(1, 2) })
	r.await("the version", func() bool { return r.status().Version == 2 })
	sink.stop()
	if strings.Contains(logged.String(), "ERROR") {
		t.Fatal(logged.String())
	}
}

// A pool reconnects without an error, so the same can happen unnoticed before each transaction of a promotion.
func TestFailoverDuringThePromotion(t *testing.T) {
	testrun.Long(t)
	r := newRig(t, "sqlite", 10)
	r.applyPartialCopy()
	back := lossydb.Open(t, r.address).Save()
	r.source.finishCopies()
	for at := int64(1); ; at++ {
		t.Log("failover before transaction", at)
		r.resetDeadline()
		var begun atomic.Int64
		runner := r.runner()
		runner.store = r.storeThatCalls(func() {
			_, _ = r.read() // readers may get an error, but no partial copy
			if runner.Monitor.Status().State == Publishing && begun.Add(1) == at {
				back()
			}
		})
		sink := r.run(runner)
		r.await("the end of the promotion", func() bool { return sink.Status().State == Following })
		r.settle()
		sink.stop()
		if begun.Load() < at {
			return
		}
		back()
	}
}

func TestGuardRefusesAVersionThatHasGoneBack(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onTargets(t, 10, func(r *rig) {
		r.applyPartialCopy()
		v := r.newest()
		b, err := r.runner().Bind(&v.catalog.Catalog, v.Version)
		r.must(err)
		v.Record++
		if err := viewhost.New(r.store.registry, b.Layout).Promote(r.ctx, true, r.store.reached(&v.position)); !errors.Is(err, errChanged) {
			r.Fatalf("got %v", err)
		}
		r.wantNothing()
		r.start()
		r.settle()
	})
}

// storeThatCalls returns another store of an SQLite target. It calls a function before each transaction.
func (r *rig) storeThatCalls(before func()) *Store {
	file := strings.TrimPrefix(r.address, "sqlite://")
	db := sql.OpenDB(connector{r.db.Driver(), file + "?_pragma=busy_timeout(60000)&_txlock=immediate", before})
	db.SetMaxIdleConns(0)
	r.Cleanup(func() { r.must(db.Close()) })
	registry, err := registry.Open(db, sqldialect.SQLite, slog.New(slog.DiscardHandler))
	r.must(err)
	return NewStore(registry, r.store.sink)
}

// connector calls a function before it connects.
type connector struct {
	driver driver.Driver
	name   string
	before func()
}

func (c connector) Driver() driver.Driver { return c.driver }

func (c connector) Connect(context.Context) (driver.Conn, error) {
	c.before()
	return c.driver.Open(c.name)
}

// applyPartialCopy applies the first rows of the first copy.
func (r *rig) applyPartialCopy() {
	r.source.copyChunk(4)
	sink := r.start()
	r.await("the first rows", func() bool { return r.status().NewVersion == 1 && r.newest().Record == r.source.manifest.ID })
	sink.stop()
}
