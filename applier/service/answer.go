package service

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// PutOnce lets a decision of [Do] or [Respond] answer with more than its transaction. It calls
// decide, puts the transaction that decide returns, and returns it. The decision then builds its
// answer, whose type must be neither a kind nor an interface. Reads after PutOnce take their locks,
// and see the rows as the transaction leaves them. If the decision returns an error, nothing is
// committed.
//
// The log keeps only the transaction. So a repeated request runs the decision again, and PutOnce
// returns the first transaction without calling decide. Reads then see the rows as they are now. If
// the decision declines this time, the request ends with [ErrKeyReused].
//
// If decide returns [Unchanged], PutOnce returns its value without an error, and nothing is
// committed.
func PutOnce[R, T any](d *Decision, decide func(d *Decision, request R) (T, error), request R) (T, error) {
	var none T
	a := &d.answer
	switch {
	case !a.separate:
		return none, d.fail(errors.New("PutOnce is for a decision of Do or Respond whose answer is neither a kind nor an interface: give the answer a type of its own"))
	case a.begun:
		return none, d.fail(errors.New("the decision has called PutOnce already, and can commit only one transaction"))
	case a.first != nil:
		first, is := a.first.(T)
		if !is {
			return none, d.fail(errOtherKind)
		}
		d.beginAnswer()
		return first, nil
	}
	transaction, err := decide(d, request)
	if errors.Is(err, errUnchanged) {
		d.beginAnswer()
		return transaction, nil
	}
	if err == nil {
		err = d.Put(transaction)
	}
	if err != nil {
		return none, err
	}
	d.beginAnswer()
	a.put = d.put
	return d.put.OwnValue().(T), nil // as the log has it, so that a repeat gets the same
}

// answerIDsFirst is the number of the first new ID after PutOnce. A repeat skips those of the
// transaction, so the answer's can't continue their count.
const answerIDsFirst = 1 << 32

// beginAnswer notes that PutOnce has succeeded.
func (d *Decision) beginAnswer() {
	d.answer.begun = true
	d.ids = answerIDsFirst
}

// answerState is what one execution knows about an answer that is separate from its transaction.
type answerState struct {
	separate bool       // the answer's type is not that of a transaction
	first    any        // the transaction of the first request, if this is a repeat
	begun    bool       // PutOnce has returned
	put      *model.Put // what PutOnce has put, or nil
}

// changed returns a row as the transaction of PutOnce leaves it, or nil if that does not change it.
func (a *answerState) changed(u *model.Use) *model.ChangedRow {
	if a.put == nil {
		return nil
	}
	for i := range a.put.Rows {
		if a.put.Rows[i].ID() == u.ID() {
			return &a.put.Rows[i]
		}
	}
	return nil
}

// separateAnswer reports whether an answer of type T is something else than the transaction.
func separateAnswer[T any](p *model.Program) bool {
	t := reflect.TypeFor[T]()
	return t.Kind() != reflect.Interface && p.ByType[t] == nil
}

// answerOf executes a decision that returns its answer, and puts that if it is the transaction.
func answerOf[T any](d *Decision, decide func(*Decision) (T, error)) (T, error) {
	a := &d.answer
	a.separate = separateAnswer[T](d.by.program)
	answer, err := decide(d)
	switch {
	case err != nil:
		return answer, err
	case !a.begun && a.first != nil:
		return answer, errOtherKind
	case !a.begun && a.separate:
		_, err := d.by.program.KindOf(answer)
		return answer, fmt.Errorf("%w; if the returned value is an answer and not a transaction, put the transaction with PutOnce, or return the value with Unchanged", err)
	case !a.begun:
		return answer, d.Put(answer)
	case a.put != d.put:
		return answer, errors.New("the decision has called both Put and PutOnce, and can commit only one transaction")
	case a.put == nil:
		return answer, Unchanged()
	}
	return answer, d.checkLaterReads()
}

// checkLaterReads returns an error if the decision has read an entity after PutOnce has changed it.
// Only the application's SQL could tell its new value.
func (d *Decision) checkLaterReads() error {
	for _, r := range d.reads[d.put.Reads:] {
		if slices.ContainsFunc(d.put.Entities, func(c model.Change) bool { return c.Lock == r.Lock }) {
			return fmt.Errorf("the decision reads %s after PutOnce has changed it, and only tables show their new values: put the values that the answer needs into the transaction", &r.Use)
		}
	}
	return nil
}

// checkOneMoment repeats a decision that only answers, if its reads may be of different moments. SQL
// beside its source may be ahead of that, and no append lets the log check the locks. So it looks for
// them in the log itself.
func (d *Decision) checkOneMoment() error {
	uncached := func(r model.Read) bool { return r.Of.Table == nil && !d.by.cacheable(r.Of) }
	beside := d.queried || d.by.memory != nil && len(d.reads) > 1 && slices.ContainsFunc(d.reads, uncached)
	if !beside || len(d.reads) == 0 {
		return nil
	}
	for c, err := range d.by.log.Read(d.ctx, d.partition, d.source.position()+1, math.MaxInt64) {
		if err != nil {
			return fmt.Errorf("check that the answer is of one moment: %w", err)
		}
		if slices.ContainsFunc(d.reads, func(r model.Read) bool { return c.Took(r.Lock) }) {
			return txcontext.Again(func(ctx context.Context) error { return d.by.sources.WaitFor(ctx, d.partition, c.ID) })
		}
	}
	return nil
}

// repeated returns a call that builds the answer to a repeated request, and commits nothing. first
// is the transaction of the first request, in partition p.
func (c *call) repeated(p waltz.Partition, first any) *call {
	decide := func(d *Decision) error {
		d.answer.first = first
		return c.decide(d)
	}
	return &call{by: c.by, decide: decide, caller: c.caller, request: c.request, now: c.now, seed: c.seed, partition: p}
}

// answerAgain builds the answer to a repeated request.
func (c *call) answerAgain(ctx context.Context, p waltz.Partition, first any) error {
	_, err := c.repeated(p, first).run(ctx)
	return c.by.withoutAnswer(p, err)
}

// withoutAnswer returns the error of a repeated request whose decision has ended with err. The
// caller must not conclude from it that the first request has failed.
func (d *decider) withoutAnswer(p waltz.Partition, err error) error {
	switch d.codeOf(err) {
	case CodeOK, CodeKeyReused:
		return err
	case CodeUnavailable, CodeUnknown:
		return &waltz.UnknownError{Partition: p, Err: err}
	case CodeInternal:
		d.logger.Error("the answer to a repeated request can't be built", "error", err)
		return keyReusedError(noAnswer + "there is a mistake in the service")
	}
	return keyReusedError(noAnswer + reasonOf(err).Error())
}

// noAnswer begins the ErrKeyReused for the same request. That error does not wrap its reason, which is a decline.
const noAnswer = "this request was done before, and its answer can't be given again: "

const errOtherKind = keyReusedError(noAnswer + "it has committed another kind of transaction than it would now")
