package expiry

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// ErrExpired means that a commit is no longer needed, although its key may be missing.
var ErrExpired = errors.New("this was settled, and its idempotency key has expired")

// Guard stands in for the expired key of one commit of a reaction. Use it in one goroutine.
type Guard struct {
	// Instead is the transaction that counts instead of the commit, after [ErrExpired].
	Instead waltz.ID

	k         *Keeper
	partition waltz.Partition
	key       string
	task      *reaction.Task   // whose attempt commits; nil: none
	record    *reaction.Record // nil: the transaction is the application's

	judged  *horizon.Record // the partition's record for which expired holds
	expired bool
}

// Guard returns the guard of a commit to a partition. task is the one whose attempt commits, and
// record is what it commits. Either may be nil.
func (k *Keeper) Guard(ctx context.Context, p waltz.Partition, key string, task *reaction.Task, record *reaction.Record) *Guard {
	g := &Guard{k: k, partition: p, key: key, task: task, record: record}
	_ = g.judge(ctx) // this only spares an execution: Check tries again
	return g
}

// Check returns [ErrExpired] if the commit must not be made. Call it in each execution, when the
// records up to its position are known. The transaction must take the fence lock for read.
func (g *Guard) Check() error {
	if g.k.Horizons.Horizon(g.partition) != g.judged {
		return txcontext.Again(g.judge)
	}
	if g.expired {
		return ErrExpired
	}
	return nil
}

func (g *Guard) judge(ctx context.Context) (err error) {
	h := g.k.Horizons.Horizon(g.partition)
	if h == nil {
		return nil
	}
	g.Instead = h.ID
	g.expired = g.record != nil && g.superseded(h)
	if !g.expired && g.task != nil {
		g.expired, err = g.ended(ctx, h)
	}
	if err == nil {
		g.judged = h
	}
	return err
}

// superseded reports whether a claim, an instant or a timer is from before the horizon.
func (g *Guard) superseded(h *horizon.Record) bool {
	r := g.record
	lane, noted := h.Lanes[r.Reaction]
	switch {
	case !noted:
		return false
	case r.Claim != nil:
		g.Instead = lane.ClaimID
		return r.Claim.Number < lane.Claim
	case r.Due == nil || r.Due.FanOut != nil:
		return false
	case reaction.Lane{Service: r.Service, Reaction: r.Reaction, Partition: g.partition}.IsInstant(g.key):
		return r.Due.At.Before(lane.Instant)
	}
	// If the timer is still set, it is found again, and gets a key of the present generation.
	return r.Due.Generation < h.First && h.MayHaveForgotten(r.Due.At)
}

// ended reports whether the task is settled, and was never a dead letter.
func (g *Guard) ended(ctx context.Context, h *horizon.Record) (bool, error) {
	k := g.k
	t := g.task
	through := h.ID
	if t.Partition != g.partition {
		ends, err := h.EndsIn(ctx, k.Log)
		if err != nil {
			return false, err
		}
		through = endOf(ends, t.Partition)
	}
	settled, err := k.Settled(ctx, t.Lane, through)
	if err != nil || t.ID > settled {
		return false, err
	}
	deadLetter := waltz.None
	err = k.readAt(ctx, t.Partition, k.Horizons.Horizon(t.Partition).ID, func(ctx context.Context, v model.View) (err error) {
		deadLetter, err = viewstate.On(v.Conn(), v.Dialect).Key(ctx, viewstate.Service(k.Service), t.Partition, t.AsideKey(0))
		return err
	})
	return deadLetter == waltz.None, err
}

func endOf(ends []waltz.ID, p waltz.Partition) waltz.ID {
	if int(p) >= len(ends) {
		return waltz.None
	}
	return ends[p]
}
