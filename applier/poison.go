package applier

import (
	"context"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/waltz-log/waltz/applier/driver"
)

// Quarantine returns the error with which a handler says that a transaction itself is wrong, and will fail
// in the same way on every instance. It is treated as with [PolicyQuarantineKey], whatever the policy is, and
// never taken for a sign of a wrong configuration. Only Options.QuarantineMax limits how many there may be.
func Quarantine(err error) error { return quarantined{err} }

type quarantined struct{ error }

func (q quarantined) Unwrap() error { return q.error }

// poison lets the policy decide about a transaction that can't be applied.
func (w *worker) poison(ctx context.Context, b *batch, p part, err error) error {
	it := &b.items[p.from]
	stop := &TransactionError{
		View: w.a.o.Name, Partition: w.ref.Partition, ID: it.c.ID, Header: it.c.Header, Kind: b.kindOf(it.c.Header),
		Fault: ofHandler(fault(err, w.a.db.Fault)), Err: err,
	}

	_, always := errors.AsType[quarantined](err)
	if !always && stop.Fault.Class == ClassData && w.a.o.Internal.Quarantines != nil {
		always = w.a.o.Internal.Quarantines(stop)
	}

	var aside *setAside
	switch {
	case stop.Fault.Class != ClassData, w.a.o.Policy == PolicyStop && !always:
		return stop
	case always:
		aside, err = w.deadLetter(b, p, stop, true)
	default:
		aside, err = w.decide(ctx, b, p, stop)
	}
	if err != nil {
		return err
	}
	if _, err := w.commit(ctx, b, p, aside); err != nil {
		return err
	}
	w.reportSetAside(stop, aside)
	return nil
}

// inARowMax is the number of transactions in a row that may fail with the same code.
// One more looks like a wrong configuration.
const inARowMax = 10

// checkConfiguration returns an error if the configuration seems to be wrong and not the
// data. The transaction must not be set aside then.
func (w *worker) checkConfiguration(stop *TransactionError) error {
	switch {
	case !w.proven && w.row.Release != w.a.o.Release:
		stop.First = true
	case w.inARow >= inARowMax && w.code == stop.Fault.Code && !w.a.o.Internal.AnyInARow:
		stop.InARow = w.inARow + 1
	default:
		return nil
	}
	stop.Fault.Class = ClassConfiguration
	return stop
}

// decide returns what the policy does with a transaction that can't be applied. Its
// error means that the view must stop.
func (w *worker) decide(ctx context.Context, b *batch, p part, stop *TransactionError) (*setAside, error) {
	if err := w.checkConfiguration(stop); err != nil {
		return nil, err
	}
	if w.a.o.Policy == PolicySkip {
		return &setAside{skipped: 1}, nil
	}
	aside, err := w.deadLetter(b, p, stop, w.a.o.Policy == PolicyQuarantineKey)
	if err != nil {
		return nil, err
	}
	return aside, w.checkDeadMax(ctx, stop)
}

// deadLetter makes a dead letter of a transaction. If it is keyed, later ones with its keys wait.
func (w *worker) deadLetter(b *batch, p part, stop *TransactionError, keyed bool) (*setAside, error) {
	var keys []string
	if keyed {
		if b.items[p.from].err != nil { // it has no decoded data, so nobody knows which keys it changes
			w.a.logger.Warn("transaction can't be quarantined, because its keys can't be read from its data", "transaction", stop)
			return nil, stop
		}
		var err error
		if keys, err = b.keysChanged(p.from); err != nil {
			stop.Err = err
			return nil, stop
		}
	}
	l := w.a.letter(stop.Fault, stop.Err)
	l.Committed, l.State, l.Kind, l.ViewKeys = b.items[p.from].c, LetterDead, cut(stop.Kind, kindMax), encodeKeys(keys)
	return &setAside{letters: []Letter{l}, keys: [][]string{keys}}, nil
}

// Largest sizes of an error's texts in the database, in bytes. A letter must never
// fail because of them.
const (
	kindMax = 255
	codeMax = 64
	textMax = 16 << 10
)

// letter returns a letter with the description of an error.
func (a *engine) letter(f Fault, err error) Letter {
	return Letter{Class: f.Class.String(), Code: cut(f.Code, codeMax), Text: cut(err.Error(), textMax), Instance: a.o.Instance, Attempts: 1}
}

// cut shortens a text and replaces characters that some databases refuse.
func cut(text string, most int) string {
	text = strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "\uFFFD")
	if len(text) <= most {
		return text
	}
	for !utf8.RuneStart(text[most]) {
		most--
	}
	return text[:most]
}

// checkDeadMax returns an error if there are too many dead letters already.
func (w *worker) checkDeadMax(ctx context.Context, stop *TransactionError) error {
	var n int
	err := w.retry(ctx, func() (err error) {
		n, err = w.a.db.DeadSince(ctx, w.a.identity, w.a.o.DeadWindow)
		return err
	})
	if err != nil {
		return err
	}
	if n >= w.a.o.DeadMax {
		return tooManyDeadError(w.a.o.Name, n+1, w.a.o, stop)
	}
	return nil
}

// noteSetAside records what a step has set aside.
func (w *worker) noteSetAside(aside *setAside) {
	if aside.items() == 0 {
		return
	}
	w.quarantine.noteSetAside(aside)
	for i := range aside.letters {
		countOpen(&w.row, &aside.letters[i])
	}
	w.row.Skipped += int64(aside.skipped)
	w.setRow(w.row)
}

// countOpen adds an open letter to the counts in a row.
func countOpen(r *driver.Row, l *Letter) {
	r.Open++
	if l.State == LetterHeld {
		r.Held++
	}
	if r.FirstOpen < 0 || l.ID < r.FirstOpen {
		r.FirstOpen = l.ID
	}
}

// reportSetAside logs that a transaction was set aside, and calls the hook.
func (w *worker) reportSetAside(e *TransactionError, aside *setAside) {
	if w.code != e.Fault.Code {
		w.inARow, w.code = 0, e.Fault.Code
	}
	w.inARow++
	hook, text := w.a.o.Hooks.Dead, "transaction can't be applied and became a dead letter, the view is incomplete"
	if aside.skipped > 0 {
		hook, text = w.a.o.Hooks.Skipped, "transaction can't be applied and was skipped, its effects are lost"
	}
	withStack(w.a.logger, e).Error(text, "transaction", e)
	if hook != nil {
		hook(w.ref.Partition, e.ID, e.Fault)
	}
}
