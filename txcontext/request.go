package txcontext

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/decisive"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/waltz"
)

// A transaction with a key takes two more locks for append. One says that it has a fingerprint, because those of
// earlier releases have none. The other is the hash of the view's name, the name of the request's type, and the request.
var hasFingerprint = waltz.LockName(txn.FingerprintLock).ID(0)

var errNoRequest = errors.New("Work.Key is set, but not Work.Request: set it to what the caller has asked for, so that another request with this key is refused")

// identify computes the fingerprint of a request with a key.
func (w *run[S]) identify() error {
	if w.work.Key == "" || w.hosted {
		return nil
	}
	if w.work.Request == nil {
		return errNoRequest
	}
	body, err := json.Marshal(w.work.Request)
	if err != nil {
		return fmt.Errorf("write Work.Request as JSON: %w", err)
	}
	t := reflect.TypeOf(w.work.Request)
	_, generated := w.work.Request.(interface{ ProtoMessage() }) // its unexported fields have no data
	if err := shape.CheckLossless(t); err != nil && !generated {
		return fmt.Errorf("different values of Work.Request would seem the same: %w", err)
	}

	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	name, _, _ := strings.Cut(t.Name(), "[") // the arguments of a generic type have the paths of their packages
	w.request = fingerprint.Of(body, w.work.Request)
	w.request.Conceal(func(lock waltz.LockID) waltz.LockID {
		return fingerprint.RequestLock.Text(w.guard.Name() + " " + name + " " + strconv.FormatUint(lock.ID, 10))
	})
	return nil
}

// seed returns what the IDs of [Builder.NewID] follow from, or "" without a key.
func (w *run[S]) seed() string {
	if w.work.Key == "" {
		return ""
	}
	return fmt.Sprintf("%q %d %q", w.guard.Name(), w.work.Partition, w.work.Key)
}

// sign adds the fingerprint to a transaction.
func (w *run[S]) sign(tx *waltz.Transaction) {
	if w.request != nil {
		tx.Locks = append(tx.Locks, hasFingerprint.Append(), slices.Concat(w.request.Sparse, w.request.Locks)[0].Append())
	}
}

// repeat ends a run whose key is done. It returns an error unless the same request has committed that transaction.
func (w *run[S]) repeat(ctx context.Context) error {
	if w.hosted {
		return nil
	}

	first, err := w.first(ctx)
	if err != nil {
		w.res.ID, w.res.AlreadyDone = waltz.None, false
		return err
	}
	w.res.Event = first
	return nil
}

func (w *run[S]) first(ctx context.Context) (*waltz.Committed, error) {
	p, id := w.work.Partition, w.res.ID
	first := &waltz.Committed{Partition: p, ID: id, Key: w.work.Key, Skipped: true}
	found, err := w.log.Fetch(ctx, p, []waltz.ID{id})
	switch {
	case errors.Is(err, waltz.ErrTrimmed): // nothing can be compared
	case err != nil:
		return nil, &waltz.UnknownError{Partition: p, Err: err}
	case found[0].Key != w.work.Key:
		return nil, waltz.ErrDiverged
	default:
		if err := w.compare(ctx, &found[0]); err != nil {
			return nil, err
		}
		first = &found[0]
	}

	void, err := w.guard.IsVoid(ctx, p, w.basis.Epoch, id)
	if err != nil {
		return nil, &waltz.UnknownError{Partition: p, Err: err}
	}
	if void {
		return nil, fmt.Errorf("%w: it was transaction %d", ErrVoid, id)
	}
	return first, nil
}

// compare returns an error unless the run's request may have committed a transaction.
func (w *run[S]) compare(ctx context.Context, first *waltz.Committed) error {
	if first.Took(hasFingerprint) {
		if w.request.SameBody(first) {
			return nil
		}
		return fmt.Errorf("%w: it belongs to transaction %d:%d; use a new key, with a prefix of your own if others share the log", ErrKeyReused, w.work.Partition, first.ID)
	}
	if w.guard.Handles(first.Header) {
		return nil
	}

	// A program may also put kinds that only others handle. An execution tells, and its transaction is dropped.
	var b *Builder
	err := w.view.Snapshot(decisive.Mark(ctx), w.work.Partition, "", func(ctx context.Context, s S, _ State) error {
		b = &Builder{of: w}
		return w.work.Execute(ctx, s, b)
	})
	if _, declined := errors.AsType[*decline](err); err != nil && !declined {
		return &waltz.UnknownError{Partition: w.work.Partition, Err: err}
	}
	if err == nil && b.puts > 0 && b.last.Header == first.Header {
		return nil
	}
	return fmt.Errorf("%w: it belongs to transaction %d:%d, whose kind the view does not handle, and the context does not put; "+
		"if others share the log, give your keys a prefix", ErrKeyReused, w.work.Partition, first.ID)
}
