package upkeep

import (
	"context"
	"fmt"
	"maps"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Keeper has what a process remembers of one set of views from batch to batch. Its zero value is
// ready, and its methods may be called concurrently.
type Keeper struct {
	last atomic.Pointer[stamped]

	mu       sync.Mutex
	times    map[string]time.Duration
	written  uint64 // rows
	unstored Broken // what the last batch has found before it was rolled back
	found    time.Time
}

type stamped struct {
	*Program
	stamp string
}

// Program returns the stored plan, or nil if stamp returns "". It reads the plan only if its stamp
// differs from that of the last call.
func (k *Keeper) Program(ctx context.Context, s Store, c sqltable.Conn, stamp func() (string, error)) (*Program, error) {
	var loaded *stamped
	for {
		now, err := stamp()
		if err != nil || now == "" {
			return nil, err
		}
		// A caller without a lock may have read the plan of a later stamp, and stamps can recur.
		if loaded != nil && loaded.stamp == now {
			k.last.Store(loaded)
			return loaded.Program, nil
		}
		if p := k.last.Load(); p != nil && p.stamp == now {
			return p.Program, nil
		}
		plan, err := s.Load(ctx, c)
		if err != nil {
			return nil, err
		}
		loaded = &stamped{NewProgram(plan), now}
	}
}

// Times returns how long the statements for each view have taken. A step counts for all views that
// share it.
func (k *Keeper) Times() map[string]time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.times)
}

func (k *Keeper) add(views []string, took time.Duration, rows int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.written += uint64(max(rows, 0))
	if k.times == nil {
		k.times = map[string]time.Duration{}
	}
	for _, name := range views {
		k.times[name] += took
	}
}

// generation returns a comment that changes whenever the steps may have grown fourfold. PostgreSQL
// then plans their statements again. While a table is empty, all its indexes look equally good.
func (k *Keeper) generation() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return fmt.Sprintf(" /* %d */", min(bits.Len64(k.written>>10)/2, generationsMax))
}

// generationsMax bounds the number of prepared statements. Later, there are statistics.
const generationsMax = 5

// Apply is like [Batch.Run], but skips the views that are stored as broken. If it finds another one,
// the error has the class retry, and the next call marks that view. One SQL transaction may have several calls.
func (k *Keeper) Apply(ctx context.Context, b *Batch, write func() error) error {
	if len(b.Keys.Tables()) == 0 {
		return write()
	}
	b.keeper = k
	if b.Store.Dialect == sqldialect.PostgreSQL {
		b.suffix = k.generation()
	}
	if !b.Program.isolates {
		return b.Run(ctx, write)
	}
	if err := b.begin(ctx); err != nil {
		return err
	}
	found := k.take()
	if err := b.Store.Mark(ctx, b.Conn, found); err != nil {
		return err
	}
	var err error
	b.Broken, err = b.Store.Broken(ctx, b.Conn)
	if err != nil {
		return err
	}
	err = b.around(ctx, write)
	if !found.Add(err) {
		return err
	}
	maps.Copy(found, b.Broken) // an earlier call may have marked them in the transaction that is now lost
	k.remember(found)
	return driver.WithClass(driver.ClassRetry, err)
}

// rememberFor is how long a failure waits for the retry. After that time, another instance has
// probably applied the batch, and the view may already be repaired.
const rememberFor = 10 * time.Second

func (k *Keeper) take() Broken {
	k.mu.Lock()
	defer k.mu.Unlock()
	found := Broken{}
	if time.Since(k.found) < rememberFor {
		maps.Copy(found, k.unstored)
	}
	k.unstored = nil
	return found
}

func (k *Keeper) remember(found Broken) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unstored = found
	k.found = time.Now()
}
