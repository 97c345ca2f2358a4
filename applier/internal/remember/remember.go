// Package remember gives a view with handlers its memory. The adapters open their views here, because package memory
// imports the applier.
package remember

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/ballast"
	"github.com/waltz-log/waltz/applier/internal/history"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Open is like [applier.Open].
func Open[Tx, S any](ctx context.Context, log applier.Log, db driver.Database[Tx, S], o applier.Options, handlers ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error) {
	a, err := applier.Open(ctx, log, db, o, handlers...)
	if err != nil {
		return nil, err
	}
	a.UseMemory(func(h values.Host, filled applier.Options) values.Memory { return newKeeper(log, a, h, filled) })
	return a, nil
}

// checkedValues is how many values are compared with their rows each second, beside those that a batch changes.
const checkedValues = 200

type entity = memory.Entity[sqltable.Conn, string, rowtype.Row]

// keeper implements [values.Memory]. After a lost tail, it opens a new memory.
type keeper struct {
	log      applier.Log
	tables   *tables
	logger   *slog.Logger
	options  memory.Options
	entities map[*values.Table]entity

	wanted  chan struct{} // has a token after a context has found no memory
	view    atomic.Pointer[memory.View[sqltable.Conn]]
	ballast ballast.Ballast
}

func newKeeper(log applier.Log, a view, h values.Host, o applier.Options) *keeper {
	k := &keeper{log: log, tables: &tables{a, log, h}, logger: o.Logger, entities: map[*values.Table]entity{}, wanted: make(chan struct{}, 1)}
	for _, t := range h.Tables {
		k.entities[t] = memory.NewEntity(t.Table, t.Load).InBulk()
	}
	k.options = memory.Options{
		Changes: k.changes, Headers: append([]waltz.Header{}, h.Headers...), BytesMax: o.MemoryBytesMax, Logger: o.Logger,
		KeepLocks: true, CheckEvery: time.Second, CheckValues: checkedValues, Differs: h.Differs, Unlocked: h.Unlocked,
	}
	return k
}

func (k *keeper) changes(c waltz.Committed) ([]memory.Change, error) {
	changes, err := k.tables.host.Changes(c)
	all := make([]memory.Change, len(changes))
	for i := range changes {
		change := &changes[i]
		all[i] = k.entities[change.Table].Becomes(change.Text, func(old rowtype.Row) rowtype.Row {
			next, err := change.Next(old)
			if err != nil {
				panic(err) // the memory then asks the tables
			}
			return next
		}).Under(change.Lock)
	}
	return all, err
}

// Run implements [values.Memory]. A view without values needs no memory until it has a context.
func (k *keeper) Run(ctx context.Context) {
	if len(k.entities) == 0 {
		select {
		case <-k.wanted:
		case <-ctx.Done():
		}
	}

	for pauses := (retry.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}); ctx.Err() == nil; _ = pauses.Wait(ctx) {
		err := k.runOnce(ctx)
		k.logger.Debug("the memory has ended, and contexts read the tables", "error", err) // the applier meets the same trouble
	}
}

func (k *keeper) runOnce(ctx context.Context) error {
	v, err := memory.New(k.log, k.tables, k.options)
	if err != nil {
		return err
	}
	k.view.Store(v)
	defer k.view.Store(nil)
	return v.Run(ctx)
}

// Snapshot implements [values.Memory].
func (k *keeper) Snapshot(ctx context.Context, p waltz.Partition, key string, tables txcontext.State, read func(values.Source, txcontext.State) error) (bool, error) {
	v := k.view.Load()
	if v == nil {
		parallel.Wake(k.wanted)
		return false, nil
	}
	// Without values, the memory is only worth it if it need not ask the tables.
	if !v.Reaches(p, tables.Mark) || !v.HasEpoch(p, tables.Epoch) || len(k.entities) == 0 && !v.Knows(p, key) {
		return false, nil
	}

	k.ballast.Count()
	called := false
	err := v.Snapshot(ctx, p, key, func(_ context.Context, r *memory.Reads[sqltable.Conn], at txcontext.State) error {
		called = true
		return read(source{r, k}, at)
	})
	return called || !hasEnded(err), err
}

func hasEnded(err error) bool {
	return errors.Is(err, memory.ErrEnded) || errors.Is(err, history.ErrLost)
}

// source implements [values.Source].
type source struct {
	*memory.Reads[sqltable.Conn]
	keeper *keeper
}

func (s source) Get(ctx context.Context, k values.Key) (rowtype.Row, error) {
	row, err := s.keeper.entities[k.Table].Get(ctx, s.Reads, k.Text)
	if err != nil && hasEnded(err) {
		err = decision.ErrRepeat
	}
	return row, err
}

// WaitFor implements [values.Memory].
func (k *keeper) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	v := k.view.Load()
	if v == nil {
		return nil
	}
	if err := v.WaitFor(ctx, p, id); !hasEnded(err) {
		return err
	}
	return nil
}

// Unchanged implements [values.Memory].
func (k *keeper) Unchanged(p waltz.Partition, after waltz.ID, upTo waltz.End, locks []waltz.Lock, key string) bool {
	v := k.view.Load()
	return v != nil && v.Unchanged(p, after, upTo, locks, key)
}

// Compare implements [values.Memory].
func (k *keeper) Compare(p waltz.Partition, at txcontext.State, t *values.Table, rows map[string]rowtype.Row) bool {
	v := k.view.Load()
	return v == nil || k.entities[t].Agrees(v, p, at, rows)
}

// Forget implements [values.Memory].
func (k *keeper) Forget() {
	if v := k.view.Load(); v != nil {
		v.Forget()
	}
}
