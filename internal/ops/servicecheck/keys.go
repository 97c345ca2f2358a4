package servicecheck

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/extsort"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/copies"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/waltz"
)

const (
	sortBytesMax = 32 << 20 // keys beyond that go to a temporary file
	pageKeys     = 500      // are looked up with one query
)

// keyCheck compares the idempotency keys of a partition with each other, and with the database.
type keyCheck struct {
	*subject
	out    *Partition
	sorter extsort.Sorter
	expiry expiry

	first use   // of the key that is being compared
	page  []use // first uses that are yet to be looked up

	total       int64
	found, lost int64 // transactions of the service's kinds, by whether the database has their keys
	expired     int64
	unsigned    int64  // repeats in the service's kinds that it has not signed
	example     Repeat // one of those
}

func newKeyCheck(s *subject, out *Partition) *keyCheck {
	return &keyCheck{subject: s, out: out, sorter: extsort.Sorter{BytesMax: sortBytesMax}}
}

func (k *keyCheck) add(c *waltz.Committed, signed bool) error {
	if c.Key == "" {
		return nil
	}
	u := use{key: c.Key, id: c.ID}
	// The outcome of a task may lack the signature, but its key names the service.
	if task, isOutcome := reaction.TaskOf(c.Key); signed || isOutcome && task.Service == k.version.Service {
		u.flags |= byService
	}
	if k.metadata.Kinds == nil || k.metadata.Kinds[c.Header] {
		u.flags |= ofKind
	}
	k.total++
	return k.sorter.Add(u.encode())
}

// compare adds the findings, after all transactions were added.
func (k *keyCheck) compare(ctx context.Context) error {
	var done int64
	err := k.sorter.Each(func(encoded string) error {
		if done%progressEvery == 0 {
			k.progress(done, k.total, "keys compared")
		}
		done++
		return k.take(ctx, decodeUse(encoded))
	})
	if err == nil {
		err = k.lookUp(ctx)
	}
	if err != nil {
		return err
	}
	k.out.describeLists()
	if k.expired > 0 {
		k.out.addOpen(NotChecked, CheckExpired, "the keys of %s, which may have expired: only the count covers them", plural.Count(k.expired, "transaction"))
	}
	if e := k.example; k.unsigned > 0 {
		k.out.add(Note, "another writer, or an early release of Waltz, has repeated a key in %s of the service's kinds, such as %q in %d and %d",
			plural.Count(k.unsigned, "transaction"), e.Key, e.First, e.Again)
	}
	return nil
}

// take gets the uses in their sorted order.
func (k *keyCheck) take(ctx context.Context, u use) error {
	if u.key == k.first.key {
		k.repeat(k.first.id, u)
		return ctx.Err()
	}
	k.first = u
	if u.id <= k.mark.HighWaterMark {
		k.page = append(k.page, u)
	}
	if len(k.page) < pageKeys {
		return ctx.Err()
	}
	return k.lookUp(ctx)
}

// repeat records a further use of a key. The log allows that, so it is wrong only for the service itself.
func (k *keyCheck) repeat(first waltz.ID, again use) {
	r := Repeat{Key: again.key, First: first, Again: again.id}
	switch {
	case again.flags&byService != 0:
		k.out.addRepeat(r)
	case again.flags&ofKind != 0:
		k.unsigned++
		k.example = r
	}
}

// lookUp compares the page with the database, and empties it.
func (k *keyCheck) lookUp(ctx context.Context) error {
	keys := xslices.Map(k.page, func(u use) string { return u.key })
	var stored map[string]waltz.ID
	err := k.snapshot(ctx, func(ctx context.Context, state viewstate.Store) (err error) {
		stored, err = state.FindKeys(ctx, []viewstate.Number{k.mark.Number}, keys)
		if err != nil {
			return err
		}
		return k.expiry.update(ctx, horizon.Reader{Service: k.version.Service, View: state, Log: copies.In(state, k.version.Service, k.log)}, k.partition)
	})
	if err != nil {
		return err
	}
	for _, u := range k.page {
		k.judge(u, stored)
	}
	k.page = k.page[:0]
	return nil
}

func (k *keyCheck) judge(u use, stored map[string]waltz.ID) {
	switch id, has := stored[u.key]; {
	case has && id == u.id:
		if u.flags&ofKind != 0 {
			k.found++
		}
	case has && id < k.bounds.First: // the log no longer has the first use
		k.repeat(id, u)
	case k.expiry.covers(u):
		k.expired++
	default:
		k.out.addMissing(u.id)
		if u.flags&ofKind != 0 {
			k.lost++
		}
	}
}
