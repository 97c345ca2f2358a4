package service

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/waltz"
)

// DoIn is [Do] in a sandbox. It makes a decision, applies its transaction, and returns the answer.
// A request with the key of an earlier one is a repeat, as it is in a service.
func DoIn[T any](b *Sandbox, r Request, decide func(d *Decision) (T, error)) (T, error) {
	var none, answer T
	if b.err != nil {
		return none, b.err
	}
	request, err := r.keyed(context.Background(), b.decider.environment) // it compares only requests of one caller
	if err != nil {
		return none, err
	}
	request.separate = separateAnswer[T](b.decider.program)
	transaction, err := b.once(request, func(d *Decision) (err error) {
		answer, err = answerOf(d, decide)
		return err
	})
	if err != nil {
		return none, err
	}
	return chooseAnswer(request, answer, transaction)
}

// sandboxRequest is a request with a key that has committed in a sandbox.
type sandboxRequest struct {
	fingerprint *fingerprint.Request
	put         *model.Put
	at          time.Time
	generation  int64 // how often its key had expired before
}

// once makes a decision, unless its key was used. It returns the request's transaction, or nil.
func (b *Sandbox) once(r *keyed, decide func(*Decision) error) (transaction any, err error) {
	if r.key == "" {
		return b.When(decide)
	}
	ctx := WithCaller(context.Background(), b.Caller)
	c := b.decider.newCall(ctx, r.key, decide)
	c.request = b.Request
	first, done := b.done[c.key]
	c.generation = first.generation
	if done && b.RequestKeysFor > 0 && b.Now.Sub(first.at) >= b.RequestKeysFor {
		done = false
		c.generation++
	}
	c.seed = c.loggedKey(c.key)
	if !done {
		transaction, err = b.decide(ctx, c)
		if transaction != nil {
			b.done[c.key] = sandboxRequest{r.fingerprint, c.last, b.Now, c.generation}
		}
		return transaction, err
	}
	if !r.fingerprint.Equal(first.fingerprint) {
		return nil, ErrKeyReused
	}
	kind := first.put.Kind
	transaction, err = kind.Decode(waltz.Committed{Header: kind.Header, Data: first.put.Data})
	if err != nil {
		return nil, fmt.Errorf("read the transaction of the first request: %w", err)
	}
	if r.separate {
		_, err = b.decide(ctx, c.repeated(0, transaction))
	}
	return transaction, b.decider.withoutAnswer(0, err)
}
