package transferbench

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench"
)

const (
	warmingRate = 20 // requests a second
	warmingMax  = 30 * time.Minute
)

// compareWarm measures all cases with the same instances, because those need minutes to become warm. They have the
// default memory, and are idle while SQL has its turn.
func (t *site) compareWarm(ctx context.Context, at Setting, runSQL runner) error {
	heap := bench.LiveHeap()
	began := time.Now()
	return t.withFleet(ctx, at.Instances, at.Link, Case{}, func(ctx context.Context, b *fleet) error {
		start := time.Since(began) / time.Duration(at.Instances)
		_, err := t.load(ctx, b, Cases[t.Cases[0]], warmingRate, func() error { return b.awaitWarm(ctx) })
		if err == nil && (at.Link == Auto || at.Link == Forward) {
			err = b.awaitDirect(ctx)
		}
		if err != nil {
			return err
		}
		t.Progress(fmt.Sprintf("%s:%d: the instances have read their keys after %v", Warm, at.Instances, time.Since(began).Round(time.Second)))

		run := func(ctx context.Context, at Setting, profile string) (Figures, error) {
			if at.Way == SQL {
				return runSQL(ctx, at, profile)
			}
			b.remote = Cases[at.Case].Remote
			f, err := t.measure(ctx, b, Cases[at.Case], t.Duration/4, profile)
			f.Start = start
			f.Heap = max(0, bench.LiveHeap()-heap) / int64(at.Instances)
			return f, cmp.Or(err, t.check(ctx))
		}
		for _, at.Case = range t.Cases {
			if err := t.loadAccounts(ctx, b, Cases[at.Case]); err != nil {
				return err
			}
			if err := t.takeTurns(ctx, run, at); err != nil {
				return err
			}
		}
		return nil
	})
}

// loadAccounts makes transfers until the instances have most accounts in memory, as they do after some hours.
func (t *site) loadAccounts(ctx context.Context, b *fleet, c Case) error {
	b.remote = c.Remote
	_, err := t.load(ctx, b, c, 0, func() error { return retry.Sleep(ctx, 2*t.Duration) })
	return err
}

// awaitWarm waits until a round of requests has needed no lookup of a key.
func (b *fleet) awaitWarm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, warmingMax)
	defer cancel()

	for before := int64(-1); ; {
		var lookups int64
		for _, in := range b.instances {
			for _, p := range in.service.Stats().Memory {
				lookups += p.KeyLookups
			}
		}
		if lookups == before {
			return nil
		}

		before = lookups
		if err := retry.Sleep(ctx, time.Second*time.Duration(10*len(b.instances))/warmingRate); err != nil {
			return fmt.Errorf("wait until the instances have read their keys: %w", err)
		}
	}
}
