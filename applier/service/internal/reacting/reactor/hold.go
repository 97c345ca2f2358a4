package reactor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// restoreHold collects what the lanes know about a restore or a lost tail. Each lane reports before it
// runs, so a partition that is away delays no other partition of an ordinary log.
type restoreHold struct {
	complete chan struct{} // closed when all lanes have reported

	mu      sync.Mutex
	state   reaction.Hold
	losses  reaction.Losses
	missing int // lanes that have not reported
}

// learn changes what is known about a restore, and pauses or resumes the reactions.
func (r *Reactor) learn(change func(*restoreHold)) {
	h := &r.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	change(h)
	r.pause.set(byRestore, h.state.Applies())
	lost := h.losses.Open() != nil
	if lost && !r.pause.has(byLoss) {
		r.Logger.Error("the log has lost transactions, so no effect, timer or follow-up runs: compare the open tasks "+
			"with what providers have done, and then run the command", "command", reaction.ResumeCommand)
	}
	r.pause.set(byLoss, lost)
}

// AwaitsRelease reports whether the reactions wait for an operator, because the log was restored or copied, or
// has lost its tail.
func (r *Reactor) AwaitsRelease() bool { return r.pause.has(byRestore | byLoss | byCopy) }

// reportLanes adds the last claims of some lanes, and the partition's records of a hold. It fails only
// if ctx has ended.
func (p *partition) reportLanes(ctx context.Context, lanes ...*lane) error {
	logIDs := p.logIDs(ctx, lanes)
	var found reaction.Hold
	var losses reaction.Losses
	err := p.Persist(ctx, fmt.Sprint("look for a restore in partition ", p.number), func(ctx context.Context) error {
		return p.index(ctx, func(ctx context.Context, x *reaction.Index) (err error) {
			if losses, err = x.Losses(ctx); err != nil {
				return err
			}
			found, err = x.Hold(ctx, logIDs, p.number)
			return err
		})
	})
	if err != nil {
		return err
	}
	p.learn(func(h *restoreHold) {
		h.state.Recorded = h.state.Recorded || found.Recorded
		h.state.Released = h.state.Released || found.Released
		for name, accepted := range losses {
			h.losses[name] = h.losses[name] || accepted
		}
		for _, l := range lanes {
			h.state.Note(p.Service, l.Lane, &l.claim, logIDs...)
			h.missing--
			if h.missing == 0 {
				close(h.complete)
			}
		}
	})
	return nil
}

// movesWait is how long lanes wait to learn whether a restore was a move.
const movesWait = 3 * time.Second

// logIDs returns the log's ID. If some lanes show a restore, it adds the logs from which this one has moved.
func (r *Reactor) logIDs(ctx context.Context, lanes []*lane) []string {
	var h reaction.Hold
	for _, l := range lanes {
		h.Note(r.Service, l.Lane, &l.claim, r.Log.LogID())
	}
	var movedFrom []string
	if h.Inherited {
		ctx, cancel := context.WithTimeout(ctx, movesWait)
		defer cancel()
		ancestors, _ := r.ancestors(ctx) // without an answer, a move counts as a restore
		movedFrom, _ = reaction.SplitMoves(ancestors)
	}
	return append(movedFrom, r.Log.LogID())
}

// noteRelease is called for an operator's release that the feed has brought.
func (r *Reactor) noteRelease() {
	if r.pause.has(byRestore | byLoss) {
		r.Logger.Info("an operator has released the reactions")
	}
	r.learn(func(h *restoreHold) { h.state.Released = true })
}

// remindEvery is how often an instance logs that its reactions wait for their release.
const remindEvery = time.Minute

// announceHold tells operators of a hold, until the hold or ctx ends.
func (r *Reactor) announceHold(ctx context.Context) {
	reminder := time.NewTicker(remindEvery)
	defer reminder.Stop()
	for complete := r.hold.complete; complete != nil || r.AwaitsRelease(); {
		select {
		case <-complete:
			complete = nil
			r.warnOfRestore()
			r.recordHold(ctx)
		case <-reminder.C:
			r.warnOfRestore()
		case <-ctx.Done():
			return
		}
	}
}

func (r *Reactor) warnOfRestore() {
	r.hold.mu.Lock()
	applies := r.hold.state.Applies()
	r.hold.mu.Unlock()
	if applies {
		r.Logger.Error("the log was restored, so no effect, timer or follow-up runs: unless this is a trial, compare the open tasks "+
			"with what providers have done, and then run the command", "command", reaction.ResumeCommand)
	}
}

// recordHold lets the operator's tools see a hold.
func (r *Reactor) recordHold(ctx context.Context) {
	record := &reaction.Record{Step: reaction.Held, Service: r.Service}
	for _, p := range r.partitions {
		r.whenAdmitted(ctx, "record that reactions are held", func(ctx context.Context) error {
			if !r.pause.has(byRestore) {
				return nil
			}
			_, _, err := r.Host.Commit(ctx, p.number, reaction.HoldKey(r.Service, r.Log.LogID()), record)
			return err
		})
	}
}

// whenAdmitted is like [Reactor.Persist], but also waits while the host refuses commits.
func (r *Reactor) whenAdmitted(ctx context.Context, what string, step func(context.Context) error) {
	for ctx.Err() == nil {
		_, unchanged := r.pause.get()
		if !errors.Is(r.Persist(ctx, what, step), ErrPaused) {
			return
		}
		awaitChange(ctx, unchanged, r.Lease)
	}
}
