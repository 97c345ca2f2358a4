package service_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// problem is one of those that dcb.events/examples and the Hermitage tests pose. SQL on the tables judges the result.
type problem struct {
	events []service.Event
	run    func(t *testing.T, s site, both []*running)
}

// Each problem runs on two instances, with 1 and with 16 partitions, on each database. No rule may break, and no decision may fail.
func TestProblemsOfOthers(t *testing.T) {
	testrun.Long(t)
	for _, partitions := range []int{1, 16} {
		t.Run(fmt.Sprint(partitions, " partitions"), func(t *testing.T) {
			onAnySystem(t, partitions, func(t *testing.T, s site) {
				var late atomic.Int64
				s.Now = func() time.Time { return time.Now().Add(time.Duration(late.Load())) }
				problems := map[string]problem{
					"courses": courses(), "usernames": usernames(), "invoice numbers": invoiceNumbers(), "opt-in": optIn(&late), "prices": prices(),
					"lost update": lostUpdate(), "write skew": writeSkew(), "predicate": predicate(), "rooms": rooms(),
				}
				var events []service.Event
				for _, p := range problems {
					events = append(events, p.events...)
				}
				both := []*running{s.start(events...), s.start(events...)}
				for name, p := range problems {
					t.Run(name, func(t *testing.T) { p.run(t, s, both) })
				}
				require.Empty(t, both[0].logged()+both[1].logged())
			})
		})
	}
}

type count struct{ N int }

func countUp(c *count) { c.N++ }

func courses() problem {
	type joined struct{ Student, Course int }
	type student struct{ Courses []int }
	taken, students := service.NewTable[int, count]("courses"), service.NewTable[int, student]("students")
	members := service.NewTable[joined, struct{}]("members")
	return problem{[]service.Event{service.Apply("joined", func(w *service.Writes, j joined) {
		taken.Upsert(w, j.Course, countUp)
		students.Upsert(w, j.Student, func(s *student) { s.Courses = append(s.Courses, j.Course) })
		members.Put(w, j, struct{}{})
	}, taken, students, members)}, func(t *testing.T, s site, both []*running) {
		n := race(t, both, 120, func(d *service.Decision, i int) error {
			j := joined{i / 2 % 10, i / 20}
			mine := rowOf(d, students, j.Student).Courses
			return putIf(d, rowOf(d, taken, j.Course).N < 3 && len(mine) < 2 && !slices.Contains(mine, j.Course), j)
		})
		require.GreaterOrEqual(t, n, 17)
		require.Equal(t, []string{fmt.Sprint(n)}, s.sql(`SELECT count(*) FROM members`))
		require.Empty(t, s.sql(`SELECT course FROM members GROUP BY course HAVING count(*) > 3`))
		require.Empty(t, s.sql(`SELECT student FROM members GROUP BY student HAVING count(*) > 2`))
	}}
}

func usernames() problem {
	type registered struct{ Name string }
	type renamed struct{ From, To string }
	users := service.NewTable[string, struct{}]("users")
	return problem{[]service.Event{
		service.Apply("registered", func(w *service.Writes, r registered) { users.Insert(w, r.Name, struct{}{}) }, users),
		service.Apply("renamed", func(w *service.Writes, r renamed) {
			users.Delete(w, r.From)
			users.Insert(w, r.To, struct{}{})
		}, users),
	}, func(t *testing.T, s site, both []*running) {
		require.Equal(t, 40, race(t, both, 80, func(d *service.Decision, i int) error { return d.Put(registered{fmt.Sprint("u", i/2)}) }))
		require.Equal(t, 10, race(t, both, 40, func(d *service.Decision, i int) error {
			r := renamed{fmt.Sprint("u", i), fmt.Sprint("new", i/4)}
			return putIf(d, users.Has(d, r.From), r)
		}))
		require.Equal(t, []string{"40"}, s.sql(`SELECT count(*) FROM users`))
	}}
}

func invoiceNumbers() problem {
	type invoiced struct {
		ID           uuid.UUID
		Year, Number int
	}
	years, invoices := service.NewTable[int, count]("years"), service.NewTable[uuid.UUID, invoiced]("invoices")
	return problem{[]service.Event{service.Apply("invoiced", func(w *service.Writes, i invoiced) {
		years.Put(w, i.Year, count{i.Number})
		invoices.Put(w, i.ID, i)
	}, years, invoices)}, func(t *testing.T, s site, both []*running) {
		require.Equal(t, 100, race(t, both, 100, func(d *service.Decision, _ int) error {
			return d.Put(invoiced{d.NewID(), 2026, rowOf(d, years, 2026).N + 1})
		}))
		require.Equal(t, []string{"100|100|100"}, s.sql(`SELECT count(*), count(DISTINCT number), max(number) FROM invoices`))
	}}
}

func optIn(late *atomic.Int64) problem {
	type asked struct {
		Token string
		At    time.Time
	}
	type confirmed struct{ Token string }
	type token struct {
		At   time.Time
		Used int
	}
	tokens := service.NewTable[string, token]("tokens")
	return problem{[]service.Event{
		service.Apply("asked", func(w *service.Writes, a asked) { tokens.Insert(w, a.Token, token{At: a.At}) }, tokens),
		service.Apply("confirmed", func(w *service.Writes, c confirmed) { tokens.Update(w, c.Token, func(r *token) { r.Used++ }) }, tokens),
	}, func(t *testing.T, s site, both []*running) {
		race(t, both, 1, func(d *service.Decision, _ int) error { return d.Put(asked{"0", d.Now()}) })
		late.Store(int64(61 * time.Minute))
		race(t, both, 9, func(d *service.Decision, i int) error { return d.Put(asked{fmt.Sprint(i + 1), d.Now()}) })
		require.Equal(t, 9, race(t, both, 60, func(d *service.Decision, i int) error {
			r, found, _ := tokens.Find(d, fmt.Sprint(i/5))
			return putIf(d, found && r.Used == 0 && d.Now().Sub(r.At) < time.Hour, confirmed{fmt.Sprint(i / 5)})
		}))
		require.Equal(t, []string{"1|9"}, s.sql(`SELECT max(used), sum(used) FROM tokens`))
	}}
}

// A cart of two products is ordered only at prices that are valid, while prices change. A row notes at which of its prices it was sold.
func prices() problem {
	type priced struct{ Product, Price int }
	type cart struct{ Lines []priced }
	type product struct{ Price, Sold, Wrong int }
	products := service.NewTable[int, product]("products")
	return problem{[]service.Event{
		service.Apply("priced", func(w *service.Writes, p priced) {
			products.Upsert(w, p.Product, func(r *product) { r.Price = p.Price })
		}, products),
		service.Apply("bought", func(w *service.Writes, c cart) {
			for _, l := range c.Lines {
				products.Update(w, l.Product, func(r *product) {
					if r.Sold++; r.Price != l.Price {
						r.Wrong++
					}
				})
			}
		}, products),
	}, func(t *testing.T, s site, both []*running) {
		race(t, both, 10, func(d *service.Decision, i int) error { return d.Put(priced{i, 1}) })
		require.Equal(t, 90, race(t, both, 90, func(d *service.Decision, i int) error {
			x, y := i%10, (i+1)%10
			if i%3 == 0 {
				return d.Put(priced{x, i})
			}
			products.Prefetch(d, x, y)
			return d.Put(cart{[]priced{{x, rowOf(d, products, x).Price}, {y, rowOf(d, products, y).Price}}})
		}))
		require.Equal(t, []string{"120|0"}, s.sql(`SELECT sum(sold), sum(wrong) FROM products`))
	}}
}

func lostUpdate() problem {
	type set count
	counters := service.NewTable[string, count]("counters")
	return problem{[]service.Event{service.Apply("set", func(w *service.Writes, s set) { counters.Put(w, "x", count(s)) }, counters)}, func(t *testing.T, s site, both []*running) {
		require.Equal(t, 40, race(t, both, 40, func(d *service.Decision, _ int) error { return d.Put(set{rowOf(d, counters, "x").N + 1}) }))
		require.Equal(t, []string{"x|40"}, s.sql(`SELECT id, n FROM counters`))
	}}
}

// G2-item: of each two wallets, one may be emptied.
func writeSkew() problem {
	return problem{[]service.Event{onFunded}, func(t *testing.T, s site, both []*running) {
		race(t, both, 60, func(d *service.Decision, i int) error { return d.Put(funded{fmt.Sprint(i), 1}) })
		require.Equal(t, 30, race(t, both, 60, func(d *service.Decision, i int) error {
			return putIf(d, rowOf(d, wallets, fmt.Sprint(i)).Balance+rowOf(d, wallets, fmt.Sprint(i^1)).Balance == 2, funded{fmt.Sprint(i), -1})
		}))
		require.Equal(t, []string{"30"}, s.sql(`SELECT sum(balance) FROM wallets`))
	}}
}

// G2: a row is inserted only if no row fulfils a predicate. The predicate has a row of its own.
func predicate() problem {
	type added struct{ Value int }
	numbers, rests := service.NewTable[int, struct{}]("numbers"), service.NewTable[int, count]("rests")
	return problem{[]service.Event{service.Apply("added", func(w *service.Writes, a added) {
		numbers.Put(w, a.Value, struct{}{})
		rests.Upsert(w, a.Value%3, countUp)
	}, numbers, rests)}, func(t *testing.T, s site, both []*running) {
		require.Equal(t, 3, race(t, both, 60, func(d *service.Decision, i int) error { return putIf(d, !rests.Has(d, i%3), added{i}) }))
		require.Equal(t, []string{"3|3"}, s.sql(`SELECT count(*), count(DISTINCT id % 3) FROM numbers`))
	}}
}

func rooms() problem {
	type stay struct{ Room, First int } // three nights
	type night struct{ Room, Night int }
	type guest struct{ Since int }
	nights := service.NewTable[night, guest]("nights")
	return problem{[]service.Event{service.Apply("stay", func(w *service.Writes, s stay) {
		for n := range 3 {
			nights.Insert(w, night{s.Room, s.First + n}, guest{s.First})
		}
	}, nights)}, func(t *testing.T, s site, both []*running) {
		n := race(t, both, 90, func(d *service.Decision, i int) error { return d.Put(stay{i / 30, i % 30}) })
		require.GreaterOrEqual(t, n, 18)
		require.Equal(t, []string{fmt.Sprint(3 * n)}, s.sql(`SELECT count(*) FROM nights`))
		require.Empty(t, s.sql(`SELECT room FROM nights GROUP BY room, since HAVING count(*) <> 3`))
	}}
}
