package postgres

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier/postgres/internal/guess"
)

const (
	// callsEach is how many calls of Exec a transaction may make after a wrong guess, which may have led it into a loop.
	callsEach = 256
	// silenceMax is after how long a statement is sent at once. The server ends an SQL transaction that seems idle.
	silenceMax = 100 * time.Millisecond
)

// errWrongGuess means that the step must be done again, because Exec has returned a wrong command tag.
var errWrongGuess = errors.New("a statement has had another result than was expected")

// guess begins a call of Exec.
func (h *handle) guess(ctx context.Context, query string) (guess.Call, error) {
	if h.guesses == nil {
		return guess.Call{}, nil
	}
	if h.guesses.Wrong() && h.guesses.Calls() > h.callsMax {
		return guess.Call{}, h.g.Fail(errWrongGuess)
	}

	hasOwnDeadline := ctx.Done() != h.ctx.Done()
	if hasOwnDeadline { // it needs a pipeline of its own
		return guess.Call{}, h.idle(ctx)
	}
	return h.guesses.Next(query), nil
}

// queueGuessed sends a statement whose tag was guessed.
func (h *handle) queueGuessed(ctx context.Context, call guess.Call, query string, args []any) error {
	if err := h.queue(ctx, h.ctx, call, query, args); err != nil {
		return err
	}
	if time.Since(h.sentAt) <= silenceMax {
		return nil
	}

	h.sentAt = time.Now()
	if err := cmp.Or(h.endRun(), h.s.advance()); err != nil {
		return h.g.Fail(err)
	}
	return nil
}
