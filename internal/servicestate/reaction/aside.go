package reaction

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Aside is a task that is set aside, and has no outcome.
type Aside struct {
	Task
	Round  int    // how often it was retried
	Record txn.ID // the transaction that has last set it aside
}

// pageRows is the number of keys that are read at once.
const pageRows = 500

// EachAside calls page for all tasks of the service that are set aside, some hundred at a time, until it returns false. Those of
// one lane come in their order. page may use the index.
func (x *Index) EachAside(ctx context.Context, page func([]Aside) bool) error {
	prefixes, err := x.prefixes(ctx, x.set.First(), asidePrefix, ":")
	for more := true; more && err == nil && len(prefixes) > 0; prefixes = prefixes[1:] {
		keys := Prefixed(prefixes[0])
		var numbers []viewstate.Number
		numbers, err = x.store.NumbersWithKeys(ctx, x.all, keys.From, keys.To)
		for ; more && err == nil && len(numbers) > 0; numbers = numbers[1:] {
			more, err = x.asides(ctx, numbers[:1], keys.From, keys.To, page)
		}
	}
	return err
}

// AsideIn is like EachAside, for a range of one lane.
func (x *Index) AsideIn(ctx context.Context, l Lane, r Range, page func([]Aside) bool) error {
	_, err := x.asides(ctx, x.numbers[l.Partition], l.key(asidePrefix, int64(r.First)), l.key(asidePrefix, int64(r.Last))+beyond, page)
	return err
}

func (x *Index) asides(ctx context.Context, numbers []viewstate.Number, from, to string, page func([]Aside) bool) (more bool, _ error) {
	var held []Aside // the last task of a page, whose further rounds may be on the next one
	for {
		all, rows := held, 0
		err := x.store.Keys(ctx, viewstate.KeyRange{Numbers: numbers, From: from, To: to, Limit: pageRows}, func(key string, id txn.ID) {
			rows, from = rows+1, key+" "
			t, round, ok := parseKey(key)
			if n := len(all); ok && n > 0 && all[n-1].Task == t {
				all = all[:n-1]
			}
			if ok {
				all = append(all, Aside{t, round, id})
			}
		})
		if held = nil; rows == pageRows && len(all) > 0 {
			all, held = all[:len(all)-1], []Aside{all[len(all)-1]}
		}
		if err == nil {
			all, err = x.withoutOutcome(ctx, all)
		}
		if err != nil || len(all) > 0 && !page(all) {
			return false, err
		}
		if rows < pageRows {
			return true, nil
		}
	}
}

func (x *Index) withoutOutcome(ctx context.Context, all []Aside) ([]Aside, error) {
	done, err := x.store.HasKeys(ctx, x.all, xslices.Map(all, Aside.DoneKey))
	return slices.DeleteFunc(all, func(a Aside) bool { return done[a.DoneKey()] }), err
}
