package index

import (
	"context"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Backend is what a decision has beside the memory's values, for one partition.
type Backend interface {
	// GatherAt calls read with a snapshot of the tables that has a transaction. See lookup.Gatherer.
	GatherAt(ctx context.Context, id waltz.ID, read func(context.Context, model.View, txcontext.State) error) error
	// WaitFor waits until the memory has a transaction.
	WaitFor(ctx context.Context, id waltz.ID) error
	// Rows returns rows as of the decision's position.
	Rows(ctx context.Context, keys []string) ([]rowtype.Row, error)
}

// cached is the [Source] of one value, as of a decision's position.
type cached struct {
	Backend
	cache *Cache
	reads *memory.Reads[model.View]
	table *model.Table
	head  *head
}

// Source returns the source of a value, as of the position of reads.
func (c *Cache) Source(ctx context.Context, reads *memory.Reads[model.View], b Backend, value *model.Use) (Source, error) {
	c.Prefetch(reads, value)
	floor, err := c.floors.Get(ctx, reads, value.Of.Table.Name)
	if err != nil {
		return nil, err
	}
	hash := int64(value.Lock.Hash())
	h, err := c.heads.Get(ctx, reads, hash)
	if err == nil && h.count > editsMax {
		h, err = c.heads.Reload(ctx, reads, hash)
	}
	for err == nil && h.mark < floor {
		err = b.GatherAt(ctx, floor, func(context.Context, model.View, txcontext.State) error { return nil })
		if err == nil {
			h, err = c.heads.Reload(ctx, reads, hash)
		}
	}
	if err == nil {
		err = reads.BlockedLock(value.Lock)
	}
	if err != nil {
		return nil, err
	}
	return &cached{Backend: b, cache: c, reads: reads, table: value.Of.Table, head: h}, nil
}

// Prefetch says that a value will be read, so that several are loaded together.
func (c *Cache) Prefetch(reads *memory.Reads[model.View], value *model.Use) {
	c.floors.Ask(reads, value.Of.Table.Name)
	c.heads.Ask(reads, int64(value.Lock.Hash()))
}

func (c *cached) Recent() map[string]Written {
	if c.head.edits == nil {
		return nil
	}
	last := make(map[string]Written, c.head.count)
	for e := c.head.edits; e != nil; e = e.before {
		for i := len(e.writes) - 1; i >= 0; i-- {
			w := &e.writes[i]
			if w.table != c.table {
				continue
			}
			if _, has := last[w.key]; !has {
				last[w.key] = w.Written
			}
		}
	}
	return last
}

func (c *cached) Entries(ctx context.Context, span Span, limit int) ([]Stored, bool, error) {
	all := c.head.entries
	entries, more := span.first(all, limit)
	switch {
	case c.head.complete || span.Before <= all[len(all)-1].Position:
		return entries, more, nil
	case !span.Descending && len(entries) > 0:
		return entries, true, nil
	}
	return c.fromTables(ctx, span, limit)
}

// fromTables reads entries beyond the head. The head's edits cover everything that the tables may lack.
func (c *cached) fromTables(ctx context.Context, span Span, limit int) (entries []Stored, more bool, err error) {
	var mark waltz.ID
	err = c.GatherAt(ctx, c.head.mark, func(ctx context.Context, v model.View, at txcontext.State) error {
		mark = at.Mark
		entries, more, err = Snapshot{View: v}.Entries(ctx, span, limit)
		return err
	})
	if err != nil || mark <= c.reads.Position() {
		return entries, more, err
	}
	// The tables are ahead of the decision. If the value has changed in between, Get makes it begin again.
	if err := c.WaitFor(ctx, mark); err != nil {
		return nil, false, err
	}
	_, err = c.cache.heads.Get(ctx, c.reads, int64(span.Hash))
	return entries, more, err
}

// Long reports whether a source from [Cache.Source] may give a query more members than a head has. It is false for other sources.
func (q *Query) Long(from Source) bool {
	c, inMemory := from.(*cached)
	limited := q.Limit > 0 && q.Limit <= headMax
	return inMemory && !limited && !c.head.complete
}
