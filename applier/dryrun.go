package applier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/internal/dryrun"
	"github.com/waltz-log/waltz/applier/internal/envelope"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/tableuse"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// triedKind is what an instance has learned about a kind from its dry runs.
type triedKind struct {
	*dryrun.Kind
	tablesChecked atomic.Bool // its handlers have used no table that is refused
}

// checkKnown refuses a transaction at which the view itself would wait, because it has locks and no handler. In a view
// with values, a kind whose handler was forgotten lacks its locks, too.
func (g *guards) checkKnown(ctx context.Context, tx *waltz.Transaction) error {
	a := g.a
	if a.handledKind(tx.Header) != "" {
		return nil
	}
	rules := a.newReading(a.kinds.Latest())
	if !concern.WillTakeLocks(tx) && a.values == nil || rules.ignoresKind(tx.Header) || a.learnKind(ctx, tx.Header) {
		return nil
	}
	return fmt.Errorf("view %s has no handler for the kind %q, so it could not apply this transaction: pass one to Open; if the tables don't need the kind, list it in Options.Ignore",
		a.o.Name, concern.KindName(ctx, a.log, tx.Header))
}

// checkApplies returns why the view could not apply a transaction that is about to be appended.
func (g *guards) checkApplies(ctx context.Context, kind string, c waltz.Committed, buckets []bucket) error {
	if len(buckets) == 0 {
		return nil
	}
	tried, err := g.triedKind(ctx, c.Header, kind)
	if err != nil {
		return err
	}

	// A migration may keep a table locked. The decision then waits, as its queries would.
	err = g.try(ctx, tried, c, buckets)
	pauses := retry.Backoff{Min: g.a.o.Internal.RetryMin, Max: g.a.o.Internal.RetryMax}
	for g.dry.Interrupted(ctx, kind, err) != nil && pauses.Wait(ctx) == nil {
		err = g.try(ctx, tried, c, buckets)
	}

	if refusal, is := errors.AsType[*tableuse.Error](err); is {
		return refusal
	}
	why := g.dry.Misfit(err)
	if why == "" {
		return g.dry.Interrupted(ctx, kind, err)
	}
	if g.isFirst(kind + why) {
		f, _ := g.a.db.Fault(err)
		g.a.logger.Warn(dryrun.Refused, "kind", kind, "reason", why, "code", f.Code, "detail", f.Text)
	}
	return &dryrun.UnfitError{Why: why}
}

// try makes the dry runs that a transaction needs.
func (g *guards) try(ctx context.Context, k *triedKind, c waltz.Committed, buckets []bucket) error {
	err := g.dry.Try(ctx, k.Kind, c, storable(c.Key, buckets), g.dry.Uncut(k.Name, g.applyAside))
	if err == nil && (g.tables.HasProblems() || g.a.values != nil) && !k.tablesChecked.Load() {
		return g.checkTables(ctx, k, c)
	}
	return err
}

// stored has all that the handlers of a transaction may store. Each field has limits of its own in an envelope.
type stored struct {
	Value any
	Key   string
	Next  []stored // that of the next handler
}

func storable(key string, buckets []bucket) stored {
	s := stored{Value: buckets[0].value(0), Key: key, Next: []stored{}}
	rest := buckets[1:]
	for len(rest) > 0 && foldsSame(rest[0], s.Value) {
		rest = rest[1:]
	}
	if len(rest) > 0 {
		s.Next = []stored{storable("", rest)}
	}
	return s
}

// foldsSame reports whether a bucket belongs to a handler of a value that gets the same event again.
func foldsSame(b bucket, event any) bool {
	_, folds := b.(folding)
	return folds && reflect.TypeOf(b.value(0)) == reflect.TypeOf(event)
}

// checkTables makes one dry run of a kind, to see which tables its handlers use.
func (g *guards) checkTables(ctx context.Context, k *triedKind, c waltz.Committed) error {
	if err := k.Lock(ctx); err != nil {
		return err
	}
	defer k.Unlock()
	if k.tablesChecked.Load() {
		return nil
	}

	err := g.dry.Run(ctx, c, g.applyAside)
	k.tablesChecked.Store(g.dry.Interrupted(ctx, k.Name, err) == nil && !has[*tableuse.Error](err))
	return err
}

func has[E error](err error) bool {
	_, is := errors.AsType[E](err)
	return is
}

// decodeAlone returns a bucket with one transaction for each of its handlers.
func (a *engine) decodeAlone(c waltz.Committed) (all []bucket, err error) {
	defer recoverInto(&err)
	var last bucket
	for i := range a.handlers {
		h := &a.handlers[i]
		if h.headers != nil && !slices.Contains(h.headers, c.Header) {
			continue
		}
		if _, err := h.checkFields(c.Data); err != nil {
			return nil, err
		}
		b := h.bucket()
		if err := b.add(c, last); err != nil {
			return nil, err
		}
		all, last = append(all, b), b
	}
	return all, nil
}

func (g *guards) triedKind(ctx context.Context, h waltz.Header, name string) (*triedKind, error) {
	if known, has := g.tried.Load(h); has {
		return known.(*triedKind), nil
	}

	if err := g.catalogTurn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer g.catalogTurn.Release(1)
	if g.ordinary == nil {
		ordinary, err := g.readOrdinary(ctx)
		if err != nil {
			return nil, fmt.Errorf("view %s: read the types of the columns: %w", g.a.o.Name, err)
		}
		g.ordinary = &ordinary
	}
	k := &triedKind{Kind: dryrun.NewKind(name)}
	k.Fitted = envelope.New(*g.ordinary)
	first, _ := g.tried.LoadOrStore(h, k)
	return first.(*triedKind), nil
}

// readOrdinary returns the values that need no dry run.
func (g *guards) readOrdinary(ctx context.Context) (envelope.Ordinary, error) {
	pool, dialect := g.a.db.Pool()
	if dialect == sqldialect.SQLite { // its columns have no length
		return envelope.Ordinary{TextMax: math.MaxInt, NumberMax: math.MaxInt64, Unicode: true}, nil
	}
	columns, err := sqlcatalog.On(sqltable.Standard(pool), dialect).AllColumns(ctx)
	return dryrun.OrdinaryFor(columns), err
}

var errPermanent = errors.New("a rollback would not undo this statement")

// applyAside applies a transaction, and rolls that back.
func (g *guards) applyAside(ctx context.Context, c waltz.Committed) error {
	buckets, err := g.a.decodeAlone(c)
	if err != nil {
		return err
	}

	ctx = guard.WithWatcher(ctx, func(_ context.Context, text string, _ []any) error {
		undone, err := g.tables.Check(text)
		if err == nil && !undone {
			return errPermanent
		}
		return err
	})
	work := func(ctx context.Context, tx any) (err error) {
		defer recoverInto(&err)
		wantAlone(ctx, buckets)
		for _, b := range buckets {
			if err := b.apply(ctx, tx, 0, 1); err != nil {
				return err
			}
		}
		return nil
	}
	if g.a.values != nil {
		ctx, work = g.a.withWrites(ctx, &values.Writes{Set: g.a.values, Singly: true, Aside: true}, work)
	}
	return g.a.aside(ctx, work)
}
