package txcontext

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// lazySnapshot calls read at once. It begins the snapshot with the first query, and calls accept before that query
// has a result. If accept returns an error, so do all queries.
type lazySnapshot[S any] = func(ctx context.Context, p waltz.Partition, key string, accept func(State) error, read func(context.Context, S) error) error

// lazySnapshotOf returns nil unless the view is an applier whose database has such snapshots.
func lazySnapshotOf[S any](view View[S]) lazySnapshot[S] {
	if v, has := view.(interface{ LazySnapshots(any) lazySnapshot[S] }); has {
		return v.LazySnapshots(view)
	}
	return nil
}

// errNotNeeded is what the queries of Execute get if its result does not matter.
var errNotNeeded = errors.New("this execution is not needed, because its key is committed already or the view is incomplete")

// executeLazily is like execute. If Execute has made no query, or the snapshot could not begin, it returns
// false, and the execution does not count.
func (w *run[S]) executeLazily(ctx context.Context) (counts bool, _ error) {
	var at State
	var needed bool
	var refusal error
	accept := func(state State) error {
		at = state
		counts = true
		if needed, refusal = w.judge(at); !needed {
			return errNotNeeded
		}
		return nil
	}

	b := w.newBuilder()
	var took time.Duration
	err := w.lazy(ctx, w.work.Partition, w.work.Key, accept, func(ctx context.Context, s S) error {
		began := time.Now()
		err := w.work.Execute(ctx, s, b)
		took = time.Since(began)
		return err
	})
	if !needed {
		return counts, refusal
	}

	w.res.Attempts++
	w.o.Hooks.Executed(w.work.Partition, took)
	if err != nil {
		return true, err
	}
	return true, w.build(b, at)
}
