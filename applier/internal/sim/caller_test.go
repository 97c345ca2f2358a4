package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// caller makes one decision after the other. One may fail, but none may see a wrong value, or take a used
// key for a new one.
type caller struct {
	*instance
	number uint64
	last   waltz.ID // whose key it has asked for
	served bool     // after the faults have ended
}

func (c *caller) run(ctx context.Context) error {
	ctx = context.WithValue(ctx, callerKey{}, c.number)
	for {
		if err := c.yield(ctx); err != nil {
			return err
		}
		decide := pick(c.random, c.withOneKey, c.withNewKeys)
		if decide(ctx) == nil {
			c.served = c.calm
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(c.callersEach) * 11_000_027):
		}
	}
}

// drawKey returns the transaction whose key is asked for. It may be appended later, when its answer is cached.
func (c *caller) drawKey() waltz.ID {
	c.last = pick(c.random, c.last, c.end+1, waltz.ID(c.random.IntN(int(c.end)+2)), waltz.ID(c.random.IntN(int(c.end)+2)))
	return c.last
}

func (c *caller) withOneKey(ctx context.Context) error {
	id := c.drawKey()
	return c.memory.Snapshot(ctx, 0, keyOf(id), func(ctx context.Context, r *memory.Reads[*state], at txcontext.State) error {
		if at.Done == waltz.None {
			c.requireNew(at.Mark, id)
		} else if at.Done != id || !c.keyed.has(id) {
			c.fail("instance %d finds the key %d in transaction %d", c.database.instance, id, at.Done)
		}
		return c.read(ctx, r, at)
	})
}

func (c *caller) withNewKeys(ctx context.Context) error {
	ids := []waltz.ID{c.drawKey(), c.drawKey()}
	early := c.oneIn(2)
	mark := waltz.None
	err := c.memory.SnapshotUnused(ctx, 0, xslices.Map(ids, keyOf), early, func(ctx context.Context, r *memory.Reads[*state], at txcontext.State) error {
		mark = at.Mark
		return c.read(ctx, r, at)
	})
	if err == nil || !early {
		c.requireNew(mark, ids...)
	}
	if errors.Is(err, memory.ErrKeyUsed) && !slices.ContainsFunc(ids, c.keyed.has) {
		c.fail("instance %d takes one of the keys %v for used", c.database.instance, ids)
	}
	return err
}

func (c *caller) requireNew(mark waltz.ID, ids ...waltz.ID) {
	for _, id := range ids {
		if id <= mark && c.keyed.has(id) {
			c.fail("instance %d would commit the key of transaction %d again", c.database.instance, id)
		}
	}
}

// read reads one account, and may only ask for another. It yields, because one batch wakes several callers.
func (c *caller) read(ctx context.Context, r *memory.Reads[*state], at txcontext.State) error {
	if err := c.yield(ctx); err != nil {
		return err
	}
	account := byte(c.random.IntN(accounts))
	if c.oneIn(4) {
		c.account.Ask(r, (account+1)%accounts)
	}
	value, err := c.account.Get(ctx, r, account)
	if err := errors.Join(err, c.yield(ctx)); err != nil {
		return err
	}
	if want := c.postings[account] & upTo(at.Mark); (value^want)&^c.everDiscarded != 0 {
		c.fail("instance %d decides at %d on an account with %v instead of %v", c.database.instance, at.Mark, value, want)
	}
	c.decided[account] = c.calm && at.Mark == c.end
	return nil
}
