package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/expiry"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func (d *decider) newExpiry(o *Options) *expiry.Keeper {
	return expiry.New(expiry.Options{
		Service: d.name, Signature: d.signature, Log: d.log, Tables: d.tables.Store, Horizons: d.gate.Fences, Fence: d.gate,
		IsRequest: d.decoder.IsRequest, Logger: d.logger, Now: o.Now, LookEvery: o.lookEvery, Settable: o.ownClock,
		For: o.RequestKeysFor, Held: o.HoldReactions, Paused: d.reactions.awaitRelease,
	})
}

// horizon returns the last record about the expiry of a partition's keys that is known, or nil.
func (d *decider) horizon(p waltz.Partition) *horizon.Record { return d.gate.Horizon(p) }

// loggedKey returns a key as the log has it in the call's generation.
func (c *call) loggedKey(key string) string { return horizon.RequestKey(c.by.name, c.generation, key) }

// errMoved means that a request must look for its key again.
var errMoved = errors.New("the horizon of idempotency keys has moved")

// commitRequest is like commit, for a key that may expire. If the request was done before, the call
// gets the generation of that time.
func (c *call) commitRequest(ctx context.Context) (txcontext.Result, error) {
	for placed := c.first; ; c.first = placed {
		h := c.by.horizon(c.partition)
		res, err := c.commitUnder(ctx, h)
		if errors.Is(err, errMoved) {
			continue
		}
		if err != nil || !res.AlreadyDone {
			return res, err
		}
		// The key may have expired, and then it may have been used again.
		if h != nil {
			err = c.by.current(ctx, c.partition)
		} else if err = c.by.gate.Reach(ctx, c.partition, res.Mark); err != nil {
			err = &waltz.UnknownError{Partition: c.partition, Err: err}
		}
		if err != nil {
			return notDone(c.partition), err
		}
		if c.generation >= c.by.horizon(c.partition).Oldest() {
			c.first = placed
			return res, nil
		}
	}
}

// commitUnder looks for the request in the generations that a horizon keeps, and commits it in the
// newest. It returns errMoved if that has ended.
func (c *call) commitUnder(ctx context.Context, h *horizon.Record) (res txcontext.Result, err error) {
	c.generation = h.Generation()
	err = c.seedIDs(ctx)
	if err == nil && h != nil { // the older generations end there
		err = c.by.sources.WaitFor(ctx, c.partition, h.ID)
	}
	if err != nil {
		return notDone(c.partition), &txcontext.ExpiredError{Partition: c.partition, Cause: err}
	}
	c.premise = func() error {
		if c.by.horizon(c.partition) != h {
			return errMoved
		}
		return nil
	}
	if res, err := c.commitNew(ctx, c.requestKeys(h)); !errors.Is(err, memory.ErrKeyUsed) {
		return res, err
	}
	res, generation, err := c.by.findKey(ctx, c.partition, c.key, h, h.Generation()-1)
	if err != nil || res.AlreadyDone {
		c.generation = generation
		return res, err
	}
	return c.commit(ctx)
}

func notDone(p waltz.Partition) txcontext.Result {
	return txcontext.Result{Partition: p, ID: waltz.None, Mark: waltz.None}
}

// findKey looks for the key of a request in the generations that a horizon keeps, up to one.
func (d *decider) findKey(ctx context.Context, p waltz.Partition, key string, h *horizon.Record, newest int64) (_ txcontext.Result, generation int64, _ error) {
	for generation = newest; generation >= h.Oldest(); generation-- {
		at, err := d.stateAfter(ctx, p, horizon.RequestKey(d.name, generation, key), h)
		if err != nil {
			return notDone(p), 0, err
		}
		if at.Done != waltz.None {
			return txcontext.Result{Partition: p, ID: at.Done, Mark: at.Mark, AlreadyDone: true}, generation, nil
		}
	}
	return notDone(p), 0, nil
}

// behindPause is the time between two snapshots that lack what was waited for.
const behindPause = 5 * time.Millisecond

// stateAfter looks a key up in a state that has a record, and so all of the generations before it.
func (d *decider) stateAfter(ctx context.Context, p waltz.Partition, key string, h *horizon.Record) (at txcontext.State, _ error) {
	for {
		err := d.sources.Snapshot(ctx, p, key, func(_ context.Context, _ source, state txcontext.State) error {
			at = state
			return nil
		})
		if err != nil || h == nil || at.Mark >= h.ID {
			return at, err
		}
		if err := d.sources.WaitFor(ctx, p, h.ID); err != nil {
			return at, err
		}
		if err := retry.Sleep(ctx, behindPause); err != nil {
			return at, err
		}
	}
}

// placingIDsMax is in how many of its first new IDs a request's partition key is looked for.
const placingIDsMax = 8

// drawnSeed returns one of the seeds that a request may have in its generation. Each partition
// counts its own generations, so the seed names the partition, too.
func (c *call) drawnSeed(draw int) string {
	if c.generation == 0 {
		return c.key
	}
	return fmt.Sprintf("%s\x00%d:%d", c.loggedKey(c.key), c.partition, draw)
}

// seedIDs gives the call the seed of its generation. The IDs of generation 0 have placed the call,
// and a repeat must find its key in the same partition. So seeds are drawn until one places it
// there, too. The n-th draw must never change, because a repeat needs the same IDs.
func (c *call) seedIDs(ctx context.Context) error {
	c.seed = c.drawnSeed(0)
	placed := c.first
	if c.generation == 0 || c.placedBy == 0 || placed.Of == nil {
		return nil
	}
	for draw := 1; ctx.Err() == nil; draw++ {
		if guess := c.withIDs(placed); c.by.partitioner.Of(&guess) == c.partition {
			c.first = model.Use{}
			_ = (&Decision{call: c, ctx: ctx, placing: true}).execute() // it ends at the first row
			if c.first.Of == nil {
				c.first = placed
			}
			if c.by.partitioner.Of(&c.first) == c.partition {
				return nil
			}
		}
		c.seed = c.drawnSeed(draw)
	}
	return context.Cause(ctx)
}

// withIDs guesses which row the call uses first with its present seed, from the one that it uses in
// generation 0. That spares most executions of the application's function.
func (c *call) withIDs(u model.Use) model.Use {
	for n := range uint64(c.placedBy) {
		was := newID(c.key, n).String()
		is := newID(c.seed, n).String()
		u.Key = strings.ReplaceAll(u.Key, was, is)
		u.Home = strings.ReplaceAll(u.Home, was, is)
	}
	return u
}

// seedAgain gives a repeated request the seed of the one that has committed a transaction.
func (c *call) seedAgain(ctx context.Context, first *waltz.Committed) error {
	c.partition = first.Partition
	err := c.seedIDs(ctx)
	if c.generation > 0 && c.first.Of == nil && c.by.partitioner.Count > 1 {
		err = c.findSeed(ctx, first.Data)
	}
	if err != nil {
		return &waltz.UnknownError{Partition: c.partition, Err: err}
	}
	return nil
}

// findSeed is for a repeat that was declined before its first row, and so can't draw again. It takes
// the seed of the new IDs in the first transaction. If that has none, the seed stays.
func (c *call) findSeed(ctx context.Context, data []byte) error {
	for draw := 0; draw < drawsEach*c.by.partitioner.Count && ctx.Err() == nil; draw++ {
		seed := c.drawnSeed(draw)
		for n := range uint64(placingIDsMax) {
			if id := newID(seed, n); bytes.Contains(data, []byte(id.String())) || bytes.Contains(data, id[:]) {
				c.seed = seed
				return nil
			}
		}
	}
	return context.Cause(ctx)
}

// checkFenceLock refuses a transaction whose key may expire, if it has no room for the lock that
// keeps it from passing a move of the horizon.
func (c *call) checkFenceLock(tx *waltz.Transaction) error {
	if c.premise == nil || c.by.horizon(c.partition) == nil {
		return nil
	}
	if slices.ContainsFunc(tx.Locks, func(l waltz.Lock) bool { return l.LockID == c.by.fenceLock }) {
		return nil
	}
	return fmt.Errorf("%w: the decision uses all %d locks, and keys that expire need one more", waltz.ErrTooManyLocks, c.by.locksMax)
}

// keyExpired reports whether the idempotency key of a transaction may have expired. Only a later
// record of the horizon deletes a key.
func (d *decider) keyExpired(p waltz.Partition, id waltz.ID) bool {
	last := d.horizon(p)
	return last != nil && last.ID > id
}
