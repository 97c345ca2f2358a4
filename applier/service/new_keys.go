package service

import (
	"context"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/txcontext"
)

// expectation tells the first snapshot of a call which idempotency keys must be new. It passes through the
// runner in a context. See memory.View.SnapshotUnused.
type expectation struct {
	keys  []string
	early bool
	taken bool
}

type expectationKey struct{}

func takeExpectation(ctx context.Context) *expectation {
	e, has := ctx.Value(expectationKey{}).(*expectation)
	if !has || e.taken {
		return nil
	}
	e.taken = true
	return e
}

// commitNew is like commit, if no transaction has any of some keys. They are looked up together, before the
// call takes any turn. After memory.ErrKeyUsed, the caller must look at them one by one. An instance without
// memory always returns that error, because it has no shared lookups.
func (c *call) commitNew(ctx context.Context, keys []string) (txcontext.Result, error) {
	if c.by.memory == nil {
		return notDone(c.partition), memory.ErrKeyUsed
	}
	early := c.reacting == nil && c.by.memory.Cold(c.partition)
	if early || len(keys) > 1 {
		ctx = context.WithValue(ctx, expectationKey{}, &expectation{keys: keys, early: early})
	}
	return c.commit(ctx)
}

// requestKeys returns all keys under which a request may have been done, in the generations that a horizon keeps.
func (c *call) requestKeys(h *horizon.Record) (keys []string) {
	for generation := h.Oldest(); generation <= h.Generation(); generation++ {
		keys = append(keys, horizon.RequestKey(c.by.name, generation, c.key))
		if c.former != nil {
			keys = append(keys, horizon.RequestKey(c.by.name, generation, c.former.key))
		}
	}
	return keys
}
