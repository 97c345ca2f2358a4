package service_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// A shop with tenants, and a service that counts its orders across them.
type (
	shopOrder struct {
		Tenant string
		Plans  []string
		Note   string
	}
	seenOrder struct{ Plans []string }
	planTotal struct{ Orders int64 }
)

var (
	shopTenants = service.NewTable[string, count]("tenants").PartitionBy(func(tenant string) string { return tenant })
	onShopOrder = service.Apply("ordered", func(w *service.Writes, o shopOrder) { shopTenants.Upsert(w, o.Tenant, countUp) }, shopTenants)

	planTotals    = service.NewTable[string, planTotal]("plan_totals")
	plansByOrders = service.NewSortedGroup(planTotals, "ranking", func(_ string, p planTotal) (bool, int64, bool) { return true, p.Orders, true })
	followOrders  = service.Follow("ordered", func(w *service.Writes, o seenOrder) {
		for _, plan := range o.Plans {
			planTotals.Upsert(w, plan, func(p *planTotal) { p.Orders++ })
		}
	}, planTotals)
)

const allPlanTotals = `SELECT id, orders FROM plan_totals ORDER BY id`

func (r *running) ordersOf(plan string) (int64, error) {
	total, err := planTotals.Get(r.t.Context(), r.Service, plan)
	return total.Orders, err
}

func (r *running) requireOrders(plan string, want int64) {
	r.t.Helper()
	got, err := r.ordersOf(plan)
	require.NoError(r.t, err)
	require.Equal(r.t, want, got, plan)
}

func TestFollowCountsAcrossPartitions(t *testing.T) {
	onAnySystem(t, 4, func(t *testing.T, s site) {
		shop := s.emptied().named("shop").start(onShopOrder)
		followers := []*running{s.start(followOrders), s.start(followOrders)}
		plans := []string{"a", "b", "c", "d"}
		want := map[string]int64{}
		var all sync.WaitGroup
		for tenant := range 12 {
			random := rand.New(rand.NewPCG(1, uint64(tenant)))
			var orders []shopOrder
			for range testrun.Size(8, 40, 400) {
				o := shopOrder{Tenant: fmt.Sprint(tenant), Note: "the follower lacks this field"}
				for _, i := range random.Perm(len(plans))[:2] { // in any order, so that locks on rows would deadlock
					o.Plans = append(o.Plans, plans[i])
					want[plans[i]]++
				}
				orders = append(orders, o)
			}
			all.Go(func() {
				for _, o := range orders {
					err := shop.tryPut(o)
					if err == nil {
						_, err = followers[tenant%2].ordersOf(o.Plans[0]) // it exists, and this keeps the batches small
					}
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()

		rebuilt := s.emptied().start(followOrders)
		for _, f := range append(followers, rebuilt) {
			for _, plan := range plans {
				f.requireOrders(plan, want[plan])
			}
			page, err := plansByOrders.Get(t.Context(), f.Service, true, service.Range[int64]{})
			require.NoError(t, err)
			require.Len(t, page.Entries, len(plans))
			require.IsNonDecreasing(t, []int64{page.Entries[0].Row.Orders, page.Entries[1].Row.Orders, page.Entries[2].Row.Orders, page.Entries[3].Row.Orders})
			require.Equal(t, rebuilt.rows(2, allPlanTotals), f.rows(2, allPlanTotals))
			require.Empty(t, f.logged())
		}
		require.Equal(t, []string{"4"}, s.sql(`SELECT count(*) FROM waltz_index_entries`))
	})
}

// A partition that comes back to a row must see what others have done to it since.
func TestFollowedRowsAreNotCached(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	f := s.start(followOrders)
	for i := range int64(5) {
		s.raw(waltz.Partition(i%2), "ordered", `{"Plans":["a"]}`)
		f.requireOrders("a", i+1)
	}
}

func TestDecisionsCannotUseFollowedTables(t *testing.T) {
	t.Parallel()
	popular := service.NewEntity("popular", func(ctx context.Context, v service.View, plan string) (n int64, err error) {
		return n, v.QueryRow(ctx, `SELECT orders FROM plan_totals WHERE id = ?`, plan).Scan(&n)
	})
	query := func(ctx context.Context, v service.View) error {
		return v.QueryRow(ctx, `SELECT count(*) FROM plan_totals`).Scan(new(int))
	}
	for _, partitions := range []int{1, 3} {
		s := onSQLite(t, partitions)
		f := s.start(followOrders, onFunded, onShopOrderAs("own order"))
		s.raw(0, "ordered", `{"Plans":["a"]}`)
		f.requireOrders("a", 1)
		for name, read := range map[string]func(d *service.Decision){
			"Read":            func(d *service.Decision) { _, _ = planTotals.Read(d, "a") },
			"List":            func(d *service.Decision) { _, _ = plansByOrders.List(d, true, service.Range[int64]{}) },
			"Get":             func(d *service.Decision) { _, _ = planTotals.Get(d.Context(), f.Service, "a") },
			"another context": func(*service.Decision) { _, _ = planTotals.Get(t.Context(), f.Service, "a") },
			"Group.Get": func(*service.Decision) {
				_, _ = plansByOrders.Get(t.Context(), f.Service, true, service.Range[int64]{})
			},
			"SQL": func(d *service.Decision) { _ = f.Read(d.Context(), query) },
		} {
			for tenant := range 4 { // in any partition
				err := f.do(func(d *service.Decision) error {
					shopTenants.Has(d, fmt.Sprint(tenant))
					read(d)
					return d.Put(shopOrder{Tenant: fmt.Sprint(tenant)})
				})
				require.ErrorContains(t, err, "reads the table plan_totals, which Follow changes without locks", name)
				require.Equal(t, service.CodeInternal, f.CodeOf(err))
			}
		}
		err := f.do(func(d *service.Decision) error {
			_, _ = popular.Read(d, "a")
			return errNo
		})
		require.ErrorContains(t, err, "entity popular: the decision reads the table plan_totals")
		require.ErrorContains(t, f.tryPut(seenOrder{}), `only follows the kind "ordered"`)

		n, err := popular.Get(t.Context(), f.Service, "a")
		require.NoError(t, err)
		require.EqualValues(t, 1, n)
		require.NoError(t, f.do(func(d *service.Decision) error {
			planTotals.Prefetch(d, "a")
			rowOf(d, wallets, "a")
			_ = f.Read(d.Context(), func(ctx context.Context, v service.View) error {
				return v.QueryRow(ctx, `SELECT count(*) FROM wallets`).Scan(new(int))
			})
			return d.Put(funded{"a", 1})
		}))
	}
}

func TestDecisionsCannotQueryReportsOfFollowedTables(t *testing.T) {
	t.Parallel()
	const query = `SELECT count(*) FROM all_orders`
	counted := service.NewEntity("counted", func(ctx context.Context, v service.View, _ string) (n int64, err error) {
		return n, v.QueryRow(ctx, query).Scan(&n)
	})
	ofFollowed := judge("all_orders", `SELECT count(*) AS n FROM plan_totals`)
	ofOwn := judge("all_money", `SELECT count(*) AS n FROM wallets`)
	s := onSQLite(t, 1)
	f := s.start(followOrders, onFunded, ofFollowed.Event(), ofOwn.Event())
	s.requireJudged(f, ofFollowed, ofOwn)
	decideWith := func(query string) error {
		return f.do(func(d *service.Decision) error {
			rowOf(d, wallets, "a")
			err := f.Read(d.Context(), func(ctx context.Context, v service.View) error {
				return v.QueryRow(ctx, query).Scan(new(int))
			})
			return errors.Join(err, d.Put(funded{"a", 1}))
		})
	}
	require.NoError(t, decideWith(`SELECT count(*) FROM all_money`))
	require.ErrorContains(t, decideWith(query), "reads the table plan_totals")
	require.ErrorContains(t, f.do(func(d *service.Decision) error {
		_, _ = counted.Read(d, "a")
		return errNo
	}), "entity counted: the decision reads the table plan_totals")
}

func onShopOrderAs(kind string) service.Event {
	return service.Apply(kind, func(w *service.Writes, o shopOrder) { shopTenants.Upsert(w, o.Tenant, countUp) }, shopTenants)
}

func TestFollowRefusesDeclarations(t *testing.T) {
	t.Parallel()
	nothing := func(*service.Writes, funded) {}
	names := service.NewTable[string, count]("names")
	service.NewUnique(names, "n", func(_ string, c count) (int, bool) { return c.N, true })
	for _, c := range []struct {
		want   string
		events []service.Event
	}{
		{"named in both Apply and Follow", []service.Event{followOrders, service.Apply("funded", nothing, planTotals)}},
		{"named in both Apply and Follow", []service.Event{service.Apply("funded", nothing, planTotals), followOrders}},
		{"is declared twice", []service.Event{service.Follow("funded", nothing), service.Follow("funded", nothing, planTotals)}},
		{"named in both Apply and Follow", []service.Event{onFunded, service.Follow("funded", nothing, wallets)}},
		{"is declared twice", []service.Event{onSent, service.Follow("funded", nothing, service.NewTable[int, count]("wallets"))}},
		{"declare it with NewGroup", []service.Event{service.Follow("funded", nothing, names)}},
	} {
		require.ErrorContains(t, service.NewSandbox(c.events...).Given(), c.want)
	}
}

// A follower may copy a table under its name, from the kinds that it cares about.
func TestFollowSkipsOtherKindsOfTheSameTable(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.emptied().named("bank").after(bank, funded{"a", 10}, funded{"b", 0}, sent{"a", "b", 3})
	f := s.start(service.Follow("funded", func(w *service.Writes, f funded) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
	}, wallets))
	require.Equal(t, []string{"a|10", "b|0"}, f.rows(2, allWallets))
}

func TestDeadLettersOfFollowedKinds(t *testing.T) {
	type planClosed struct{ Plan string }
	closed := service.Follow("plan closed", func(w *service.Writes, c planClosed) {
		planTotals.Update(w, c.Plan, func(p *planTotal) { p.Orders = -1 })
	}, planTotals)
	onEachSystem(t, 2, func(t *testing.T, s site) {
		f := s.start(followOrders, closed, onFunded)
		f.put(funded{"w", 1})
		blocked := func(plan string) {
			t.Helper()
			_, err := f.ordersOf(plan)
			require.ErrorAs(t, err, new(*txcontext.IncompleteError), plan)
			_, err = plansByOrders.Get(t.Context(), f.Service, true, service.Range[int64]{})
			require.ErrorAs(t, err, new(*txcontext.IncompleteError))
		}
		letters := func() string {
			require.NoError(t, f.CatchUp(t.Context()))
			return strings.Join(s.sql(`SELECT state FROM waltz_dead_letters ORDER BY transaction_id`), " ")
		}
		next := func() waltz.ID { return waltz.ID(len(s.log.All(0))) }

		// A letter whose rows are known holds only those.
		first := next()
		s.raw(0, "plan closed", `{"Plan":"a"}`)
		s.raw(0, "ordered", `{"Plans":["a"]}`)
		s.raw(0, "ordered", `{"Plans":["ab"]}`)
		require.Equal(t, "dead held", letters())
		blocked("a")
		f.requireOrders("ab", 1)

		// Any later transaction could depend on one that can't be decoded.
		second := next()
		s.raw(0, "ordered", `{"Plans":7}`)
		s.raw(0, "ordered", `{"Plans":["ab"]}`)
		s.raw(1, "ordered", `{"Plans":["ab"]}`)
		require.Equal(t, "dead held dead held", letters())
		blocked("ab")
		f.put(funded{"w", 1})
		require.NoError(t, f.Check(t.Context()))

		if s.system != "sqlite" {
			return
		}
		s.discard(first)
		s.discard(second)
		require.NoError(t, f.stop())
		f = s.start(followOrders, closed, onFunded) // it looks at its letters at once
		require.NoError(t, f.readiness())
		f.requireOrders("a", 1)
		f.requireOrders("ab", 3)
	})
}

// A list would miss a row that its index can't take.
func TestFollowedRowThatFitsNoIndex(t *testing.T) {
	t.Parallel()
	type noted struct{ Note string }
	notes := service.NewTable[int, noted]("notes")
	service.NewGroup(notes, "first", func(_ int, n noted) (byte, bool) { return n.Note[0], true })
	follow := service.Follow("noted", func(w *service.Writes, n noted) { notes.Put(w, 1, n) }, notes)
	s := onSQLite(t, 1)
	f := s.start(follow)
	s.raw(0, "noted", `{"Note":""}`)
	_, err := notes.Get(t.Context(), f.Service, 1)
	require.ErrorAs(t, err, new(*txcontext.IncompleteError))
	require.ErrorContains(t, service.NewSandbox(follow).Given(noted{}), "the function of the index notes.first")
}

func TestFollowFindsChangesThatDoNotCommute(t *testing.T) {
	t.Parallel()
	last := service.Follow("funded", func(w *service.Writes, f funded) { wallets.Put(w, f.Wallet, wallet{f.Amount}) }, wallets)

	box := service.NewSandbox(last)
	require.NoError(t, box.Given(funded{"a", 1}, funded{"a", 2}), "one partition has an order")
	box.Partition = 1
	require.NoError(t, box.Given(funded{"b", 3}))
	require.ErrorContains(t, box.Given(funded{"a", 3}), `wallets "a" depends on their order`)

	s := onSQLite(t, 2)
	f := s.start(last)
	for i, p := range []waltz.Partition{0, 0, 1} {
		require.Empty(t, f.logged())
		s.raw(p, "funded", fmt.Sprintf(`{"Wallet":"a","Amount":%d}`, i))
		require.NoError(t, f.CatchUp(t.Context()))
	}
	s.acceptAlarm(`a row of the followed table wallets depends on the order of the kinds "funded" and "funded"`)
}

func TestFollowInASandbox(t *testing.T) {
	t.Parallel()
	box := service.NewSandbox(followOrders, onFunded, service.Then("bonus", 0, func(d *service.Decision, o seenOrder) error {
		return d.Put(funded{o.Plans[0], 1})
	}))
	require.NoError(t, box.Given(seenOrder{[]string{"a", "b", "a"}}))
	ranking := plansByOrders.In(box, true)
	require.Equal(t, []service.Entry[string, planTotal]{{Key: "b", Row: planTotal{1}}, {Key: "a", Row: planTotal{2}}}, ranking)
	caused, err := box.Advance(0)
	require.NoError(t, err)
	require.Equal(t, []any{funded{"a", 1}}, caused)

	_, err = box.When(func(d *service.Decision) error { return putIf(d, planTotals.Has(d, "a"), funded{}) })
	require.ErrorContains(t, err, "which Follow changes without locks")

	calls := 0
	impure := service.Follow("funded", func(w *service.Writes, f funded) {
		calls++
		wallets.Put(w, f.Wallet, wallet{int32(calls)})
	}, wallets)
	require.ErrorContains(t, service.NewSandbox(impure).Given(funded{}), "is wrong")
}

func TestReactionsToAFollowedKind(t *testing.T) {
	t.Parallel()
	type (
		tenantOrder struct{ Tenant string }
		thanked     struct{ Tenant string }
	)
	thanks := service.NewTable[string, count]("thanks").PartitionBy(func(tenant string) string { return tenant })
	s := onSQLite(t, 3)
	f := s.start(
		service.Follow("ordered", func(w *service.Writes, _ tenantOrder) { planTotals.Upsert(w, "all", func(p *planTotal) { p.Orders++ }) }, planTotals),
		onFunded,
		service.Apply("thanked", func(w *service.Writes, t thanked) { thanks.Upsert(w, t.Tenant, countUp) }, thanks),
		service.Then("bonus", 0, func(d *service.Decision, _ tenantOrder) error { return d.Put(funded{"bonus", 1}) }),
		service.Effect("thank", func(_ context.Context, _ string, o tenantOrder) (any, error) { return thanked(o), nil }),
	)
	f.put(funded{"bonus", 0})
	require.NoError(t, f.readiness())
	shop := s.emptied().named("shop").start(onShopOrder)
	for tenant := range 6 {
		shop.put(shopOrder{Tenant: fmt.Sprint(tenant)})
	}
	poll.Eventually(t, func() bool {
		return f.rows(2, `SELECT (SELECT count(*) FROM thanks), balance FROM wallets`)[0] == "6|6"
	}, waitMax, time.Millisecond)
	f.requireOrders("all", 6)
}

func TestDeploysOfAFollower(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	s.raw(1, "ordered", `{"Plans":["a"],"Note":"n"}`)
	s.after([]service.Event{followOrders})

	type withNote struct {
		Plans []string
		Note  string
	}
	wider := service.Follow("ordered", func(*service.Writes, withNote) {}, planTotals)
	s.refuses("the field Note of the kind \"ordered\" is new to these tables", wider)
	s.refuses("the field Plans of the kind \"ordered\" is missing", service.Follow("ordered", func(*service.Writes, struct{}) {}, planTotals))
	s.refuses("would change between Apply and Follow", service.Apply("ordered", func(*service.Writes, seenOrder) {}, planTotals))

	// The rows of all partitions count for a column that is added in place.
	type notedTotal struct {
		Orders int64
		Last   *string
	}
	noted := service.NewTable[string, notedTotal]("plan_totals")
	noting := service.Follow("ordered", func(w *service.Writes, o seenOrder) {
		noted.Upsert(w, o.Plans[0], func(p *notedTotal) { p.Last = new("x") })
	}, noted)
	require.Contains(t, s.findingsAt("refusal", noting), "now sets it")
	s.refuses("has changed", noting)
	s.start(wider.FromNowOn())
}

// hasServed runs a release until the tables remember it.
func (s site) hasServed(events ...service.Event) {
	r := s.start(events...)
	s.eventually(func() bool { return strings.Contains(s.sql("SELECT * FROM waltz_service_records")[0], `"releases"`) })
	require.NoError(s.t, r.stop())
}

func TestAFollowerIsRefusedIfTheDeclarationsContradictAName(t *testing.T) {
	t.Parallel()
	type partly struct{ Tenant, Notes string }
	misspelled := service.Follow("ordered", func(*service.Writes, partly) {}, planTotals)
	s := onSQLite(t, 1)
	early := s.emptied().named("early")
	early.hasServed(misspelled)
	s.emptied().named("shop").start(onShopOrder).put(shopOrder{Tenant: "t", Plans: []string{"a"}})

	s.planAndStartRefuse(`reads zero for the field Notes, which "shop" does not declare`, misspelled)
	s.start(misspelled.OptionalFields("Notes"))

	// A release that has served keeps starting.
	early.start(misspelled)
	s.eventually(func() bool { return strings.Contains(s.statusText(), `"early" follows the kind "ordered"`) })
	require.Contains(t, early.verified(misspelled).String(), "followed-kinds: WRONG")

	otherKind := service.Follow("Ordered", func(*service.Writes, seenOrder) {}, planTotals)
	late := s.emptied().named("late")
	late.planAndStartRefuse(`add service.Ignore("ordered")`, otherKind)
	late.start(otherKind, service.Ignore("ordered"))
}

func TestAFollowerIsRefusedIfTheEventsContradictAField(t *testing.T) {
	t.Parallel()
	misspelled := service.Follow("ordered", func(*service.Writes, struct{ Plan []string }) {}, planTotals)
	early := onSQLite(t, 2)
	early.hasServed(misspelled)
	early.raw(1, "ordered", `{"Plans":["a"]}`)

	late := early.emptied().named("late")
	late.planAndStartRefuse(`has the field Plan, so it is zero, but they have ["Plans"]`, misspelled)
	late.start(misspelled.OptionalFields("Plan"))
	early.emptied().named("right").start(followOrders)

	early.start(misspelled)
	early.eventually(func() bool {
		return strings.Contains(statustest.Inspect(t, early.address), "bad: Its results can be wrong")
	})
	require.False(t, early.verified(misspelled).OK())
}
