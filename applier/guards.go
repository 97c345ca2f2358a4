package applier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/applier/internal/dryrun"
	"github.com/waltz-log/waltz/applier/internal/envelope"
	"github.com/waltz-log/waltz/applier/internal/tableuse"
	"github.com/waltz-log/waltz/applier/internal/witness"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/timely"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// guards check the tables of a view with handlers, and the decisions on it.
type guards struct {
	a      *engine
	tables *tableuse.Tables
	panel  *witness.Panel
	test   decision.Test // nil unless the log is one of package waltztest
	told   sync.Map      // the subjects that were logged, or that have failed the test

	dry         dryrun.Tables
	tried       sync.Map            // a *triedKind for each header
	catalogTurn *semaphore.Weighted // guards ordinary, so that the first decisions share one read of the catalog
	ordinary    *envelope.Ordinary  // nil until the first decision

	connections *timely.Semaphore // for the snapshots of contexts
}

// openGuards returns nil for a service or a sink, which has guards of its own, and for a database without SQL.
func (a *engine) openGuards(ctx context.Context) (*guards, error) {
	pool, dialect := a.db.Pool()
	if a.o.Internal.Hosted || a.o.Internal.NoGuards || pool == nil {
		return nil, nil
	}

	tables, err := tableuse.Open(ctx, tableuse.Options{DB: a.db, View: a.kinds.View, Logger: a.logger, Seeded: a.o.SeededTables, Unchecked: a.o.UncheckedTables})
	if fault, _ := a.db.Fault(err); err != nil && fault.Class == ClassConfiguration {
		return nil, fmt.Errorf("view %s: %w; if a privilege is missing: %s", a.o.Name, err, viewstate.OwnerRemedy)
	}
	if err != nil {
		return nil, fmt.Errorf("view %s: %w", a.o.Name, err)
	}
	g := &guards{a: a, tables: tables, catalogTurn: semaphore.NewWeighted(1)}
	if err := g.checkValueTables(dialect); err != nil {
		return nil, fmt.Errorf("view %s: %w", a.o.Name, err)
	}
	g.connections = timely.New(cmp.Or(a.snapshotsMax, math.MaxInt))
	g.dry = dryrun.Tables{Dialect: dialect, Fault: a.db.Fault, LogEnd: a.log.HighWaterMark, WaitFor: a.WaitFor}
	if log, has := a.log.(interface{ Extension() any }); has {
		g.test, _ = log.Extension().(decision.Test)
	}

	view := witness.View{
		View: a.kinds.View, Pool: pool, Dialect: dialect,
		Read: a.readLocks, HandledKind: a.handledKind, OnlyHandlersWrite: tables.OnlyHandlersWrite,
	}
	g.panel = witness.NewPanel(view, g.report, g.test != nil)
	return g, nil
}

// checkValueTables refuses a value whose table has a flaw.
func (g *guards) checkValueTables(d sqldialect.Dialect) error {
	if g.a.values == nil {
		return nil
	}
	for _, t := range g.a.values.Tables {
		if err := g.tables.Query("SELECT * FROM " + d.Quote(t.Table)); err != nil {
			return err
		}
	}
	return nil
}

// Guard is for package txcontext.
func (a *engine) Guard() decision.Guard {
	if a.guards == nil {
		return decision.GuardOf(nil)
	}
	return a.guards
}

// start starts the background work. The facts from Open are stored before the first batch, and those of the last batch by stop.
func (g *guards) start(ctx context.Context) (stop func()) {
	g.tables.Store(ctx)
	return parallel.Start(context.WithoutCancel(ctx), g.tables.Keep, g.panel.Run, g.awaitServing)
}

// awaitServing records when the view has caught up with a log that has transactions.
func (g *guards) awaitServing(ctx context.Context) {
	behind := func(s PartitionStatus) bool { return s.State <= StateStarting || s.HighWaterMark < s.StartMark }
	begun := func(s PartitionStatus) bool { return s.HighWaterMark != waltz.None }
	for retry.Sleep(ctx, g.a.o.Internal.LettersEvery) == nil {
		if all := g.a.Status(); slices.ContainsFunc(all, begun) && !slices.ContainsFunc(all, behind) {
			g.tables.MarkServed()
			return
		}
	}
}

// report reports a mistake in the locks.
func (g *guards) report(subject, text string) {
	if g.test == nil {
		g.tables.Raise(subject, text)
	} else if g.isFirst(subject) {
		g.test.Fail(text)
	}
}

func (g *guards) isFirst(subject string) bool {
	_, told := g.told.LoadOrStore(subject, true)
	return !told
}

// Name implements [decision.Guard].
func (g *guards) Name() string { return g.a.o.Name }

// Handles implements [decision.Guard].
func (g *guards) Handles(h waltz.Header) bool {
	return g.a.handledKind(h) != "" || g.a.kinds.Latest().EverHandled(h)
}

// handledKind returns the name of a kind, or "" if no handler applies it.
func (a *engine) handledKind(header waltz.Header) string {
	for i := range a.handlers {
		if h := &a.handlers[i]; h.applies(header) {
			return cmp.Or(h.names[header], h.kind, fmt.Sprint(header))
		}
	}
	return ""
}

// readLocks returns the transactions of a partition with IDs above after, up to last, without their data.
func (a *engine) readLocks(ctx context.Context, p waltz.Partition, after, last waltz.ID) (all []waltz.Committed, _ error) {
	log := a.voidSource()
	if log == nil {
		return nil, errors.ErrUnsupported
	}

	o := waltz.SubscribeOptions{Partition: p, From: after + 1, Headers: []waltz.Header{void.Header}, OmitNone: true, BufferBytes: peekBytes}
	_, err := logscan.Read(ctx, log, o, last, func(c *waltz.Committed) bool {
		all = append(all, *c)
		return c.ID < last
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// discards has the transactions of a partition that are void or discarded.
type discards struct {
	epochs  [2]int64 // of a snapshot, and as the applier knew it
	all     map[waltz.ID]bool
	applied waltz.ID // the first void transaction that the tables have applied, or None
}

// discardsAt returns the discards of a snapshot. Each change of them raises the epoch.
func (a *engine) discardsAt(ctx context.Context, p waltz.Partition, epoch int64) (*discards, error) {
	part, err := a.partition(p)
	if err != nil {
		return nil, err
	}
	epochs := [2]int64{epoch, part.snapshotStatus().Epoch} // a view in memory may tell none
	if known := part.discards.Load(); known != nil && known.epochs == epochs {
		return known, nil
	}

	d := &discards{epochs: epochs, all: map[waltz.ID]bool{}, applied: waltz.None}
	q := LetterQuery{Limit: 1000, OnlyDiscarded: true}
	for l, err := range q.All(ctx, a.db.List, part.ref) {
		if err != nil {
			return nil, fmt.Errorf("view %s: read the void transactions: %w", a.o.Name, err)
		}
		d.all[l.ID] = l.State == LetterDiscarded
		if l.Code == viewstate.CodeVoidApplied && d.applied == waltz.None {
			d.applied = l.ID
		}
	}
	part.discards.Store(d)
	return d, nil
}

// IsVoid is for transaction contexts and services. It reports whether a transaction was declared void or discarded.
// epoch is that of the caller's snapshot, or 0 without one.
func (a *engine) IsVoid(ctx context.Context, p waltz.Partition, epoch int64, id waltz.ID) (bool, error) {
	d, err := a.discardsAt(ctx, p, epoch)
	return err == nil && d.all[id], err
}

// IsVoid implements [decision.Guard].
func (g *guards) IsVoid(ctx context.Context, p waltz.Partition, epoch int64, id waltz.ID) (bool, error) {
	return g.a.IsVoid(ctx, p, epoch, id)
}

// testWaitMax limits how long a decision in a test waits for the tables, so that its witnesses can be checked.
const testWaitMax = 2 * time.Second

// examineAfter checks the witnesses in a test, once the tables have a transaction.
func (g *guards) examineAfter(ctx context.Context, p waltz.Partition, id waltz.ID) {
	if g.panel.IsEmpty() || !g.test.FeedRuns() || g.a.idleReason() != nil {
		return
	}

	waiting, cancel := context.WithTimeout(ctx, testWaitMax)
	defer cancel()
	if g.a.WaitFor(waiting, p, id) == nil {
		g.panel.Examine(ctx)
	}
}
