package service_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// A library, with one index of each sort.
type (
	bookKey struct {
		Floor  int
		Number int64
	}
	book struct {
		Code  string // "" is none
		Shelf string // "" is none
		Year  *int
		Title string
	}
	bookOrder struct {
		Year  *int
		Title string
	}
	bookChange struct {
		Key bookKey
		How string
		To  book
	}
	shelved struct{ Changes []bookChange }

	bookEntry = service.Entry[bookKey, book]
	bookPage  = service.Page[bookKey, book]
)

var (
	volumes = service.NewTable[bookKey, book]("books")
	byCode  = service.NewUnique(volumes, "code", func(_ bookKey, b book) (string, bool) { return strings.ToLower(b.Code), b.Code != "" })
	onShelf = service.NewGroup(volumes, "shelf", func(_ bookKey, b book) (string, bool) { return b.Shelf, b.Shelf != "" })
	onFloor = service.NewKeyGroup(volumes, "floor", func(k bookKey) int { return k.Floor })
	byYear  = service.NewSortedGroup(volumes, "year", func(_ bookKey, b book) (string, bookOrder, bool) {
		return b.Shelf, bookOrder{b.Year, b.Title}, b.Shelf != ""
	})

	// Copies have only an index on their key, so Put and Delete don't read them.
	copies        = service.NewTable[bookKey, book]("copies")
	copiesOnFloor = service.NewKeyGroup(copies, "floor", func(k bookKey) int { return k.Floor })

	onShelved = service.Apply("shelved", func(w *service.Writes, s shelved) {
		for _, c := range s.Changes {
			for _, table := range []*service.Table[bookKey, book]{volumes, copies} {
				switch c.How {
				case "put":
					table.Put(w, c.Key, c.To)
				case "delete":
					table.Delete(w, c.Key)
				default:
					table.Upsert(w, c.Key, c.apply)
				}
			}
		}
	}, volumes, copies)
)

func (c bookChange) apply(b *book) {
	if c.How == "move" {
		b.Shelf = c.To.Shelf
	} else {
		b.Title = c.To.Title
		b.Code = c.To.Code
	}
}

// bookModel is a model of the tables that has no index.
type bookModel map[bookKey]book

// after returns the model after a transaction, and whether its codes are unique.
func (l bookModel) after(s shelved) (_ bookModel, unique bool) {
	next := maps.Clone(l)
	for _, c := range s.Changes {
		b := next[c.Key]
		switch c.apply(&b); c.How {
		case "put":
			next[c.Key] = c.To
		case "delete":
			delete(next, c.Key)
		default:
			next[c.Key] = b
		}
	}
	codes := map[string]bool{}
	for _, b := range next {
		if b.Code != "" && codes[strings.ToLower(b.Code)] {
			return l, false
		}
		codes[strings.ToLower(b.Code)] = true
	}
	return next, true
}

func compareKeys(a, b bookKey) int {
	return cmp.Or(cmp.Compare(a.Floor, b.Floor), cmp.Compare(a.Number, b.Number))
}

func compareOrders(a, b bookOrder) int {
	year := func(o bookOrder) int { return *cmp.Or(o.Year, new(-1<<40)) }
	return cmp.Or(cmp.Compare(year(a), year(b)), strings.Compare(a.Title, b.Title))
}

// listed returns what a list must have.
func listed[O any](l bookModel, r service.Range[O], has func(bookEntry) bool, order func(bookEntry) O, compare func(a, b O) int) []bookEntry {
	all := []bookEntry{}
	for k, b := range l {
		e := bookEntry{Key: k, Row: b}
		if has(e) && (r.From == nil || compare(order(e), *r.From) >= 0) && (r.Before == nil || compare(order(e), *r.Before) < 0) {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b bookEntry) int { return cmp.Or(compare(order(a), order(b)), compareKeys(a.Key, b.Key)) })
	if r.Descending {
		slices.Reverse(all)
	}
	return all
}

func drawKey(r *rand.Rand) bookKey { return bookKey{r.IntN(2) - 1, r.Int64N(160)*3 - 200} }

func drawOrder(r *rand.Rand) bookOrder {
	return bookOrder{pick(r, nil, new(-300), new(0), new(255), new(256), new(1999)), pick(r, "", "a", "A", "a ", "ab", "ä", "%/", "😀")}
}

func drawShelf(r *rand.Rand) string { return pick(r, "a", "a", "a", "a", "A", "a ", "") }

func drawCode(r *rand.Rand) string { return fmt.Sprint(pick(r, "x", "X"), r.IntN(12)) }

func drawShelved(r *rand.Rand, changes int, codes bool) (s shelved) {
	for range changes {
		o := drawOrder(r)
		c := bookChange{drawKey(r), pick(r, "put", "put", "put", "move", "retitle", "delete"), book{Shelf: drawShelf(r), Year: o.Year, Title: o.Title}}
		if codes && r.IntN(2) == 0 {
			c.To.Code = drawCode(r)
		}
		if len(s.Changes) > 0 && r.IntN(8) == 0 {
			c.Key = s.Changes[0].Key
		}
		s.Changes = append(s.Changes, c)
	}
	return s
}

func drawRange[O any](r *rand.Rand, bound func(*rand.Rand) O) service.Range[O] {
	return service.Range[O]{
		From: pick(r, nil, nil, new(bound(r))), Before: pick(r, nil, nil, new(bound(r))),
		Descending: r.IntN(2) == 0, Limit: pick(r, 0, 1, 1, 7, 63, 64, 65),
	}
}

// librarian makes decisions in a service or in a sandbox. outside is nil for the latter.
type librarian struct {
	do      func(func(*service.Decision) error) error
	outside *service.Service
}

func (l librarian) read(t *testing.T, read func(*service.Decision) error) {
	require.NoError(t, l.do(func(d *service.Decision) error { return cmp.Or(read(d), service.Unchanged()) }))
}

// requirePages compares the first pages of a list with the model's.
func requirePages[V, O any](t *testing.T, l librarian, outside bool, g *service.Group[bookKey, book, V, O], value V, r service.Range[O], want []bookEntry) {
	for range 3 {
		var page bookPage
		var err error
		if outside && l.outside != nil {
			page, err = g.Get(t.Context(), l.outside, value, r)
			require.NoError(t, err)
		} else {
			l.read(t, func(d *service.Decision) error {
				page, err = g.List(d, value, r)
				return err
			})
		}
		n := min(len(want), cmp.Or(r.Limit, len(want)))
		require.Equal(t, want[:n], page.Entries, "%v: %+v", value, r)
		want = want[n:]
		require.Equal(t, len(want) > 0, page.Next != "")
		if r.Cursor = page.Next; r.Cursor == "" {
			return
		}
	}
}

func (l librarian) requireLookup(t *testing.T, r *rand.Rand, model bookModel) {
	shelf := cmp.Or(drawShelf(r), "none")
	floor := drawKey(r).Floor
	ofShelf := func(e bookEntry) bool { return e.Row.Shelf == shelf }
	ofFloor := func(e bookEntry) bool { return e.Key.Floor == floor }
	key := func(e bookEntry) bookKey { return e.Key }
	keys := drawRange(r, drawKey)
	outside := r.IntN(16) == 0 // seldom, because it makes the tables catch up
	switch r.IntN(5) {
	case 0:
		requirePages(t, l, outside, onShelf, shelf, keys, listed(model, keys, ofShelf, key, compareKeys))
	case 1:
		requirePages(t, l, outside, pick(r, onFloor, copiesOnFloor), floor, keys, listed(model, keys, ofFloor, key, compareKeys))
	case 2, 3:
		years := drawRange(r, drawOrder)
		order := func(e bookEntry) bookOrder { return bookOrder{e.Row.Year, e.Row.Title} }
		requirePages(t, l, outside, byYear, shelf, years, listed(model, years, ofShelf, order, compareOrders))
	default:
		code := strings.ToLower(drawCode(r))
		want := listed(model, service.Range[bookKey]{}, func(e bookEntry) bool { return strings.EqualFold(e.Row.Code, code) }, key, compareKeys)
		l.read(t, func(d *service.Decision) error {
			e, found, err := byCode.Find(d, code)
			if err == nil && (found != (len(want) == 1) || found && e.Key != want[0].Key) {
				err = fmt.Errorf("%s has %v, want %v", code, e, want)
			}
			return err
		})
	}
}

func (l librarian) work(t *testing.T, seed uint64, steps int) bookModel {
	r := rand.New(rand.NewPCG(seed, 0))
	model := bookModel{}
	for step := range steps {
		s := drawShelved(r, 1+r.IntN(3), true)
		if step < 8 {
			s = drawShelved(r, 80, false) // so that the groups are larger than what the memory has of them
		}
		next, unique := model.after(s)
		err := l.do(func(d *service.Decision) error { return d.Put(s) })
		require.Equal(t, !unique, errors.Is(err, service.ErrDuplicate), "step %d: %v", step, err)
		require.True(t, err == nil || !unique, "step %d: %v", step, err)
		model = next
		l.requireLookup(t, r, model)
	}
	return model
}

func TestIndexesAgreeWithAModel(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	t.Run("sandbox", func(t *testing.T) {
		t.Parallel()
		b := service.NewSandbox(onShelved)
		librarian{do: func(decide func(*service.Decision) error) error {
			_, err := b.When(decide)
			return err
		}}.work(t, 1, testrun.Size(100, 300, 5000))
	})
	onEachSystem(t, 1, func(t *testing.T, s site) {
		for seed, memory := range []int{0, 200 << 10, -1} {
			s := newSite(t, s.system, 1).with(func(o *service.Options) { o.MemoryMax = memory })
			r := s.start(onShelved)
			steps := testrun.Size(20, 100, 2000)
			if memory == 0 {
				steps *= 6
			}
			model := librarian{r.do, r.Service}.work(t, uint64(seed), steps)
			require.NoError(t, r.CatchUp(t.Context()))
			entries := 2 * len(model)
			for _, b := range model {
				entries += min(1, len(b.Code)) + 2*min(1, len(b.Shelf))
			}
			require.Equal(t, []string{fmt.Sprint(entries)}, s.sql(`SELECT count(*) FROM waltz_index_entries`), "none is left over")
			require.Empty(t, r.logged())
		}
	})
}
