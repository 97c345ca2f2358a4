package sim

import (
	"context"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// keyPath is how the memory looks up idempotency keys.
type keyPath string

const (
	oneByOne  keyPath = "one by one" // a driver without lookups
	inBatches keyPath = "in batches"
	withRows  keyPath = "with rows" // a service
)

func (d *database) tablesOf(a *applier.Applier[*state, *state]) memory.Tables[*state] {
	if d.keyPath == withRows {
		return gatherer{scheduledTables{a, d}}
	}
	return scheduledTables{a, d}
}

// scheduledTables lets one wait begin or end at a time. Otherwise their timers would be due together.
type scheduledTables struct {
	*applier.Applier[*state, *state]
	d *database
}

func (t scheduledTables) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	if err := t.d.yield(ctx); err != nil {
		return err
	}
	if err := t.Applier.WaitFor(ctx, p, id); err != nil {
		return err
	}
	return t.d.yield(ctx)
}

func (t scheduledTables) EachKey(ctx context.Context, p waltz.Partition, each func(string)) error {
	if !t.d.filter {
		<-ctx.Done()
		return ctx.Err()
	}
	return t.Applier.EachKey(ctx, p, each)
}

func (t scheduledTables) Lookups(any) lookup.Func {
	if t.d.keyPath == oneByOne {
		return nil
	}
	return t.Applier.Lookups(t.Applier)
}

// gatherer calls a reader twice, as a service does: without rows, and with those of the lookup.
type gatherer struct{ scheduledTables }

var _ lookup.Gatherer[*state] = gatherer{}

// rowsKey is the key of the *state in a context to which a lookup copies its rows. The model has no SQL.
type rowsKey struct{}

func (g gatherer) Gather(ctx context.Context, p waltz.Partition, keys []string, read func(context.Context, *state, txcontext.State) error) (map[string]waltz.ID, error) {
	var rows state
	if err := read(ctx, &rows, txcontext.State{Mark: waltz.None, Done: waltz.None}); err != nil {
		return nil, err
	}
	result, err := g.Lookups(g)(context.WithValue(ctx, rowsKey{}, &rows), p, &lookup.Request{Keys: keys})
	if err != nil {
		return nil, err
	}
	return result.Found, read(ctx, &rows, result.State)
}
