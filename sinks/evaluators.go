package sinks

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

// evaluate returns the changes of a transaction. It may be called concurrently.
type evaluate func(waltz.Committed) ([]rules.Change, error)

// evaluators returns the function that applies a sink's rules to the transactions of a log.
func evaluators(ctx context.Context, s *rules.Sink, meter *rules.Meter, log applier.Log) evaluate {
	changes := func(e *rules.Evaluator, c waltz.Committed) ([]rules.Change, error) {
		if meter == nil {
			return e.Changes(asTransaction(c))
		}
		return e.Measured(asTransaction(c), meter)
	}
	if !s.HasMirrors() {
		pool := sync.Pool{New: func() any { return s.Evaluator() }}
		return func(c waltz.Committed) ([]rules.Change, error) {
			e := pool.Get().(*rules.Evaluator)
			defer pool.Put(e)
			return changes(e, c)
		}
	}
	partitions := make([]struct {
		sync.Mutex
		evaluator *rules.Evaluator
		last      waltz.ID
	}, log.Partitions())
	return func(c waltz.Committed) ([]rules.Change, error) {
		p := &partitions[c.Partition]
		p.Lock()
		defer p.Unlock()
		if p.evaluator == nil || c.ID <= p.last {
			p.evaluator = s.Evaluator()
			recall(context.WithoutCancel(ctx), p.evaluator, s.Headers, log, c) // the view outlives the call that opens it
		}
		p.last = c.ID
		return changes(p.evaluator, c)
	}
}

// The limits of [recall].
const (
	recalledMax = 2000
	recallWait  = 3 * time.Second
)

// recall replays the transactions before next, so that the evaluator knows recent key changes, and the source's tables.
// It stops if a read fails.
func recall(ctx context.Context, e *rules.Evaluator, headers []int32, log applier.Log, next waltz.Committed) {
	source, is := unshared(log).(clientLog)
	if !is || next.ID == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recallWait)
	defer cancel()
	for c, err := range source.Unwrap().Read(ctx, next.Partition, max(0, next.ID-recalledMax), next.ID-1) {
		if err != nil {
			return
		}
		if headers == nil || slices.Contains(headers, int32(c.Header)) {
			_, _ = e.Changes(asTransaction(c)) // the applier has dealt with its errors
		}
	}
}
