package service

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/applier/service/internal/running/owner"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/waltz"
)

// ErrFenced is in the error of a decision on an instance that the service's fence does not admit. Its code
// is [CodeUnavailable], so the caller sends the request again, to another instance. See [Options.Fence].
var ErrFenced = takeover.ErrFenced

// Before keeps an earlier function of the kind with the Go type T, after you have corrected the function in [Apply].
// write applies to the transactions that were committed while the service's fence was below fence, on every instance
// and in every rebuild. So fence is the [Options.Fence] of the release with the correction.
//
// write may be the function as it was, or any other that accepts those transactions. Name the tables that
// only write changes.
func Before[T any](fence int, write func(w *Writes, value T), tables ...AnyTable) Event {
	d := model.Declaration{Type: reflect.TypeFor[T](), Earlier: true, Before: fence}
	d.Write = func(w *model.Writes, v any) { write((*Writes)(w), v.(T)) }
	for _, t := range tables {
		d.Subjects = append(d.Subjects, &t.untyped().Subject)
	}
	return Event{kind: d}
}

// newTerms returns what the fence must say for a program to decide.
func newTerms(o *Options, p *model.Program) fence.Terms {
	terms := fence.Terms{Number: o.Fence, Version: o.Version}
	for _, ix := range p.Indexes() {
		terms.Features = append(terms.Features, ix.Feature())
	}
	if o.RequestKeysFor > 0 {
		terms.Features = append(terms.Features, horizon.Feature)
	}
	slices.Sort(terms.Features)
	return terms
}

// noticing is the fence as the keeper of the indexes needs it.
type noticing struct {
	*takeover.Fences
	log *waltz.Client
}

func (n noticing) GiveNotice(ctx context.Context) error { return n.Fences.GiveNotice(ctx, n.log) }

// OpenLetters implements takeover.Tables. It first repeats the discards of the serving version.
func (t *tables) OpenLetters(ctx context.Context, ends []waltz.ID, limit int) ([]applier.Letter, int, error) {
	for at, d := range t.decoder.Discards {
		open, err := t.Letters(ctx, at.Partition, applier.LetterQuery{From: at.ID, Limit: 1, Data: true})
		if err == nil && len(open) > 0 && open[0].ID == at.ID && string(open[0].Data) == d.Data {
			_, err = t.Discard(ctx, at.Partition, at.ID, d.Reason)
		}
		if err != nil {
			return nil, 0, err
		}
	}
	return t.Store.OpenLetters(ctx, ends, limit)
}

// Served implements takeover.Tables.
func (t *tables) Served(ctx context.Context) (bool, error) {
	r, err := t.metadata.Stored(ctx, t.Store)
	return err == nil && !r.Building, err
}

// MarkServed implements takeover.Tables.
func (t *tables) MarkServed(ctx context.Context) error {
	return t.Aside(ctx, true, t.metadata.MarkServed)
}

// remember stores the release for the check of a later rollback.
func (t *tables) remember(ctx context.Context) error {
	return t.metadata.Remember(ctx, t.Store, t.release)
}

// gate says whether an instance may decide: its start must be complete, and the fence must admit it.
type gate struct {
	*owner.Owner
	*takeover.Fences
}

// errJustAdmitted means that an instance has started fenced, and has not been checked since the rollback.
var errJustAdmitted = fmt.Errorf("%w: the fence has just admitted it again, and its checks have not passed yet", ErrFenced)

// readmitted reports whether a record that the instance had not seen yet admits it again, as after a rollback.
func (d *decider) readmitted(ctx context.Context, p waltz.Partition) bool {
	asking, cancel := context.WithTimeout(ctx, checkMax)
	defer cancel()
	end, err := d.log.HighWaterMark(asking, p)
	if err != nil || d.gate.Reach(asking, p, end) != nil {
		return false
	}

	return d.gate.Admit(p) == nil && d.gate.Await(ctx) == nil
}

// admit returns an error unless the fence lets the instance append on what a source has.
func (d *decider) admit(ctx context.Context, p waltz.Partition, from source) error {
	if err := d.learnFence(ctx, p, from); err != nil {
		return err
	}
	return d.gate.Admit(p)
}

func (d *decider) admitAtEnd(ctx context.Context, p waltz.Partition) error {
	return d.gate.AdmitAtEnd(ctx, d.log, p)
}

// learnFence waits until the records of the fence and of the horizon that a source has are known.
func (d *decider) learnFence(ctx context.Context, p waltz.Partition, from source) error {
	if err := d.witness.Err(); err != nil {
		return err
	}
	fences := d.gate.Fences
	at := from.position()
	if fences.Knows(p, at) {
		return nil
	}
	if snapshot, is := from.(*tableSource); is { // it holds a connection, and must not wait for another
		return fences.Load(ctx, snapshot.view, p, at)
	}
	return fences.Reach(ctx, p, at)
}
