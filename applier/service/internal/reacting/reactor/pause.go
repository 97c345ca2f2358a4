package reactor

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// ErrPaused means that this instance may not commit now. If [Host.Commit] or an attempt returns an
// error that wraps it, the attempt does not count and its task stays open. The lane is given up as
// by [Reactor.SetPaused], and is not taken again before a lease has passed or a pause has ended.
var ErrPaused = errors.New("reactions are paused in this instance")

// SetPaused pauses or resumes the reactions of this instance. It does not block, and may be called
// before Run.
//
// A paused instance starts no attempt and takes no lane. It gives up its lanes as at an orderly
// stop: each one as soon as its running attempts have ended. It still records where a new reaction
// begins, so [Reactor.Started] returns and no cause is missed.
func (r *Reactor) SetPaused(paused bool) { r.pause.set(byHost, paused) }

// noteSwitch pauses or resumes the lane. The partition calls it, at its start and then from its feed.
func (l *lane) noteSwitch(s reaction.Switch) {
	l.switchMu.Lock()
	defer l.switchMu.Unlock()
	if s.ID < l.switched { // the index may be ahead of the feed
		return
	}

	if s.Paused != l.paused() && l.Partition == l.r.Set.First() {
		l.r.Logger.Info("an operator has paused or resumed a reaction", "reaction", l.Name, "paused", s.Paused)
	}
	l.switched = s.ID
	l.operator.set(byOperator, s.Paused)
}

// readSwitch takes the last switch from the index. The command resume pauses the timers, and then ends the hold of
// all lanes. An instance can learn of that end while the feed of this partition has not brought the pause yet.
func (l *lane) readSwitch(ctx context.Context) error {
	return l.r.index(ctx, func(ctx context.Context, x *reaction.Index) error {
		switches, err := x.Switches(ctx, l.Partition)
		if err == nil {
			l.noteSwitch(switches[l.Name])
		}
		return err
	})
}

// paused reports whether an operator has paused the lane.
func (l *lane) paused() bool { return l.operator.has(byOperator) }

// reasons is a set of reasons for a pause.
type reasons uint8

const (
	byHost     reasons = 1 << iota // Reactor.SetPaused
	byOption                       // Options.Held
	byRestore                      // reaction.Hold
	byLoss                         // reaction.Losses
	byCopy                         // copyGuard
	byOperator                     // reaction.Switch, for one lane
)

// pauseSwitch says whether reactions are paused. The zero value is not paused.
type pauseSwitch struct {
	mu      sync.Mutex
	reasons reasons
	// unchanged ends when the reasons change. It is nil until somebody asks for it.
	unchanged context.Context
	change    context.CancelFunc
}

func (s *pauseSwitch) set(reason reasons, applies bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.reasons &^ reason
	if applies {
		next |= reason
	}
	if next != s.reasons && s.unchanged != nil {
		s.change()
		s.unchanged = nil
	}
	s.reasons = next
}

func (s *pauseSwitch) has(reason reasons) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reasons&reason != 0
}

// get returns the state, and a context that ends when it changes.
func (s *pauseSwitch) get() (paused bool, unchanged context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unchanged == nil {
		s.unchanged, s.change = context.WithCancel(context.Background())
	}
	return s.reasons != 0, s.unchanged
}

// awaitResume waits until reactions are not paused, or ctx ends. It returns a context that ends at
// the next pause.
func (s *pauseSwitch) awaitResume(ctx context.Context) (resumed context.Context, ok bool) {
	for ctx.Err() == nil {
		paused, unchanged := s.get()
		if !paused {
			return unchanged, true
		}
		select {
		case <-unchanged.Done():
		case <-ctx.Done():
		}
	}
	return nil, false
}

// awaitChange waits until unchanged or ctx ends, but for at most limit.
func awaitChange(ctx, unchanged context.Context, limit time.Duration) {
	over := time.NewTimer(limit)
	defer over.Stop()
	select {
	case <-over.C:
	case <-unchanged.Done():
	case <-ctx.Done():
	}
}
