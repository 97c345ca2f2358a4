package captured

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// holdState is the hold of a version, as its position has it.
type holdState struct {
	Holder string
	Active bool        // it has neither expired nor been released
	Limit  capture.LSN // no batch goes beyond it; 0 while the sink is to stand still
	Answer answer
}

func (h holdState) same(other holdState) bool {
	return h.Active == other.Active && h.Holder == other.Holder && h.Limit == other.Limit
}

// answer is what a sink says to the limit of a hold. It is stored.
type answer int

const (
	unanswered answer = iota
	reached           // the mirrors have the source's state at the limit
	missed            // the log does not have that state
)

// answer answers the hold that a position has, if that is still the same.
func (s *Store) answer(ctx context.Context, p *position, a answer) error {
	if !p.Hold.Active || p.Hold.Limit == 0 {
		return nil
	}
	_, err := s.exec(ctx, s.pool(), "UPDATE "+s.positions+" SET hold_answer = ? WHERE version = ? AND holder = ? AND hold_lsn = ? AND hold_answer = 0",
		int(a), p.Version, p.Hold.Holder, int64(p.Hold.Limit))
	return err
}

// Errors of a hold.
var (
	// ErrHeld means that somebody else holds the sink.
	ErrHeld = errors.New("another verification holds the sink")
	// ErrHoldLost means that the target did not stop at the position. Another attempt may succeed.
	ErrHoldLost = errors.New("the sink could not be held at the source's position")
)

// holdFor is how long a hold lasts after the last sign of life of its holder.
const holdFor = 30 * time.Second

// Hold keeps all instances of a sink from going beyond a position of the source:
//
//  1. [Store.Hold] makes the sink stand still.
//  2. The caller takes a snapshot of the source, and learns its position.
//  3. [Hold.Reach] lets the sink continue exactly to there.
//  4. The caller takes a snapshot of the target, and calls [Hold.Check] in it.
//  5. [Hold.Release] lets the sink continue.
//
// If the caller dies, the hold expires after half a minute.
type Hold struct {
	Version int // that readers see

	store  *Store
	holder string
	limit  capture.LSN
	stop   func() // ends the renewals, and waits for that
}

// Hold makes the sink stand still. When it returns, no batch is running. The hold is renewed until ctx ends, or
// until it is released. The errors include [ErrNotShown], [ErrNotRunning] and [ErrHeld].
func (s *Store) Hold(ctx context.Context) (*Hold, error) {
	st, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if err := st.following(); err != nil {
		return nil, err
	}
	h := &Hold{Version: st.shown().Version, store: s, holder: rand.Text()}
	statement := fmt.Sprintf("UPDATE %s SET holder = ?, hold_lsn = 0, hold_answer = 0, hold_until = %s + %d WHERE version = ? AND hold_until <= %[2]s",
		s.positions, s.dialect.Now(), holdFor.Milliseconds())
	got, err := s.exec(ctx, s.pool(), statement, h.holder, h.Version)
	if err != nil {
		return nil, err
	}
	if !got {
		return nil, ErrHeld
	}
	h.stop = parallel.Start(ctx, h.renew)
	return h, nil
}

// following returns an error unless a running sink applies the version that readers see.
func (s *state) following() error {
	shown := s.shown()
	switch {
	case shown == nil:
		return ErrNotShown
	case !s.running:
		return ErrNotRunning
	case s.paused():
		return errPaused
	case s.report.Problem != "":
		return errors.New("the sink can't continue: " + s.report.Problem)
	case shown.Ended, shown.Standing:
		return fmt.Errorf("%w: it is making a new version", ErrHoldLost)
	}
	return nil
}

// renew extends the hold until ctx ends. If that fails, the hold expires, and [Hold.Check] notices the effect.
func (h *Hold) renew(ctx context.Context) {
	for retry.Sleep(ctx, holdFor/6) == nil {
		_, _ = h.update(ctx, fmt.Sprintf("hold_until = %s + %d", h.store.dialect.Now(), holdFor.Milliseconds()))
	}
}

// update changes the hold, unless it has expired.
func (h *Hold) update(ctx context.Context, set string) (bool, error) {
	s := h.store
	statement := fmt.Sprintf("UPDATE %s SET %s WHERE version = ? AND holder = ? AND hold_until > %s", s.positions, set, s.dialect.Now())
	return s.exec(ctx, s.pool(), statement, h.Version, h.holder)
}

// Reach lets the sink apply all source transactions that end at a position or before, and waits for that. The
// position must have been taken after the hold. Call it once. The errors include [ErrHoldLost].
func (h *Hold) Reach(ctx context.Context, position capture.LSN) error {
	h.limit = position
	if _, err := h.update(ctx, fmt.Sprintf("hold_lsn = %d", int64(position))); err != nil {
		return err
	}
	for {
		st, err := h.store.look(ctx)
		if err != nil {
			return err
		}
		if done, err := h.reachedIn(st.positions); done || err != nil {
			return err
		}
		if err := st.following(); err != nil {
			return err
		}
		if retry.Sleep(ctx, pollEvery/10) != nil {
			return context.Cause(ctx)
		}
	}
}

func (h *Hold) reachedIn(positions []position) (bool, error) {
	for _, p := range positions {
		switch {
		case p.Version != h.Version:
		case p.Ended, p.Hold.Holder != h.holder, p.Hold.Limit != h.limit, p.LSN > h.limit, p.Hold.Answer == missed:
		case p.Hold.Answer == reached:
			return true, nil
		case p.Hold.Active:
			return false, nil
		}
	}
	return false, ErrHoldLost
}

// Check returns [ErrHoldLost] unless a transaction of the target sees the state at the position of [Hold.Reach].
// The transaction must read from one snapshot. Afterwards the hold can be released.
func (h *Hold) Check(ctx context.Context, tx sqltable.Handle) error {
	positions, err := h.store.readPositions(ctx, sqltable.Standard(tx))
	if err != nil {
		return err
	}
	if done, _ := h.reachedIn(positions); !done {
		return ErrHoldLost
	}
	return nil
}

// Release lets the sink continue, even if ctx has ended. It may be called again.
func (h *Hold) Release(ctx context.Context) error {
	h.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdFor)
	defer cancel()
	_, err := h.update(ctx, "hold_until = 0")
	return err
}
