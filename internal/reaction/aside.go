package reaction

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/txn"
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
	prefix := asidePrefix + x.service + ":"
	var numbers []string
	var number int64
	query := `SELECT DISTINCT number FROM waltz_keys WHERE number IN (` + x.all + `) AND business_key BETWEEN ? AND ? ORDER BY number`
	err := x.each(ctx, query, []any{x.argument(prefix), x.argument(prefix + beyond)}, []any{&number}, func() {
		numbers = append(numbers, strconv.FormatInt(number, 10))
	})
	for more := true; more && err == nil && len(numbers) > 0; numbers = numbers[1:] {
		more, err = x.asides(ctx, numbers[0], prefix, prefix+beyond, page)
	}
	return err
}

// AsideIn is like EachAside, for a range of one lane.
func (x *Index) AsideIn(ctx context.Context, l Lane, r Range, page func([]Aside) bool) error {
	_, err := x.asides(ctx, x.numbers[l.Partition], l.key(asidePrefix, int64(r.First)), l.key(asidePrefix, int64(r.Last))+beyond, page)
	return err
}

func (x *Index) asides(ctx context.Context, number, from, to string, page func([]Aside) bool) (more bool, _ error) {
	var held []Aside // the last task of a page, whose further rounds may be on the next one
	for {
		all, rows := held, 0
		err := x.between(ctx, number, from, to, "ORDER BY business_key LIMIT "+strconv.Itoa(pageRows), func(key string, id txn.ID) {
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
	if len(all) == 0 {
		return nil, nil
	}
	keys, done := make([]any, len(all)), map[string]bool{}
	for i := range all {
		keys[i] = x.argument(all[i].DoneKey())
	}
	var key []byte
	query := `SELECT business_key FROM waltz_keys WHERE number IN (` + x.all + `) AND business_key IN (?` + strings.Repeat(",?", len(all)-1) + `)`
	err := x.each(ctx, query, keys, []any{&key}, func() { done[string(key)] = true })
	return slices.DeleteFunc(all, func(a Aside) bool { return done[a.DoneKey()] }), err
}
