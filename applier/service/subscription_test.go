package service_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// receiver keeps the batches in which check has accepted every event.
type receiver struct {
	check func(event any) error

	mu       sync.Mutex
	messages []service.Message
	sizes    []int
}

func (r *receiver) subscribe(kinds ...any) service.Event {
	return service.Subscribe("feed", func(_ context.Context, batch []service.Message) error {
		for i := 0; r.check != nil && i < len(batch); i++ {
			if err := r.check(batch[i].Event); err != nil {
				return err
			}
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.messages = append(r.messages, batch...)
		r.sizes = append(r.sizes, len(batch))
		return nil
	}, kinds...).With(service.ReactionOptions{Attempts: 1, BackoffMax: 2 * time.Millisecond})
}

func (r *receiver) events() (all []any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.messages {
		all = append(all, m.Event)
	}
	return all
}

func (r *receiver) awaits(t *testing.T, want ...any) {
	t.Helper()
	soon(t, "the receiver has its events", func() bool { return len(r.events()) >= len(want) })
	require.Equal(t, want, r.events())
}

func bankWith(more ...service.Event) []service.Event { return slices.Concat(bank, more) }

func (s site) fundRaw(from, to int32) (all []any) {
	for n := from; n < to; n++ {
		s.raw(0, "funded", fmt.Sprintf(`{"Wallet":"a","Amount":%d}`, n), waltz.LockName("wallets").Text("a"))
		all = append(all, funded{"a", n})
	}
	return all
}

func TestSubscriptionDeliversThePastInBatchesOnce(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 1, func(t *testing.T, s site) {
		s = s.leased(time.Hour)
		past := s.fundRaw(0, 1100)
		s.after(bankWith(idleOn[sent]("older")), funded{"b", 0})
		want := append(past, funded{"b", 0})

		var got receiver
		all := bankWith(idleOn[sent]("older"), got.subscribe(funded{}, sent{}).FromBeginning())
		require.Contains(t, s.plannedReactions(all...), "delivers all past events")
		r := s.start(all...)
		got.awaits(t, want...)
		soon(t, "each batch has its checkpoint", func() bool { return len(s.logged("waltz.claim:test:feed:")) == 2+3 })
		require.Equal(t, []int{500, 500, 101}, got.sizes)
		require.EqualValues(t, 1101, r.Stats().Reactions[1].Outcomes)
		require.NoError(t, r.stop())

		// Neither a rollback nor an empty database repeats or loses an event.
		s.emptied().after(bankWith(idleOn[sent]("older")), sent{"a", "b", 1})
		s.emptied().start(all...).put(funded{"b", 2})
		got.awaits(t, append(want, sent{"a", "b", 1}, funded{"b", 2})...)
		for i, m := range got.messages[1:] {
			require.Greater(t, m.Position.Sequence(), got.messages[i].Position.Sequence())
			require.NotEqual(t, m.Key, got.messages[i].Key)
		}
	})
}

func TestNoErrorSkipsAnEventOfASubscription(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2).leased(time.Hour)
	type ping struct{ N int }
	for n := range 20 {
		s.raw(0, "ping", fmt.Sprintf(`{"N":%d}`, n))
	}

	var failures atomic.Int64
	var mended atomic.Bool
	got := receiver{check: func(event any) error {
		if event != (ping{5}) || mended.Load() {
			return nil
		}
		return []error{errNo, service.Unchanged(), service.Invalid(errors.ErrUnsupported)}[failures.Add(1)%4] // the fourth panics
	}}
	s.start(service.Apply("ping", func(*service.Writes, ping) {}), got.subscribe(ping{}).FromBeginning())
	soon(t, "it has failed in every way", func() bool { return failures.Load() > 12 })
	s.raw(1, "ping", `{"N":100}`)
	want := []any{ping{0}, ping{1}, ping{2}, ping{3}, ping{4}, ping{100}}
	got.awaits(t, want...)

	mended.Store(true)
	for n := 5; n < 20; n++ {
		want = append(want, ping{n})
	}
	got.awaits(t, want...)
	require.Empty(t, s.logged("waltz.aside:"))
}

func TestDeadLetterBlocksASubscription(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).leased(time.Hour)
	want := s.fundRaw(0, 2)
	s.after(bank, sent{"a", "a", 0}) // new tables with a dead letter would not serve
	s.raw(0, "funded", `{"Wallet":"unlocked"}`)
	letter := waltz.ID(len(s.log.All(0)) - 1)
	later := s.fundRaw(2, 4)

	var got receiver
	r := s.start(bankWith(got.subscribe(funded{}).FromBeginning())...)
	soon(t, "it is blocked", func() bool { return r.Stats().Reactions[0].Failures > 1 })
	got.awaits(t, want...)
	s.discard(letter)
	got.awaits(t, append(want, later...)...)
}

func TestAddedKindSurvivesItsDeployAndARollback(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).leased(time.Hour)
	answered, answer := context.WithCancel(t.Context())
	defer answer()
	var calls atomic.Int64
	got := receiver{check: func(any) error {
		calls.Add(1)
		<-answered.Done()
		return nil
	}}
	narrow, wide := bankWith(got.subscribe(funded{})), bankWith(got.subscribe(funded{}, sent{}))

	// The old owner is in a call while a held instance adds the kind, and uses it.
	old := s.start(narrow...)
	old.put(funded{"a", 9})
	soon(t, "the call has begun", func() bool { return calls.Load() == 1 })
	old.put(funded{"b", 1}, sent{"a", "b", 1})
	require.Contains(t, s.plannedReactions(wide...), `also gets the kind "sent"`)
	s.held().after(wide, sent{"a", "b", 2}, funded{"b", 3})
	answer()
	soon(t, "the old release has left", func() bool { return strings.Contains(old.logged(), "a kind that this release lacks") })
	require.Contains(t, s.plannedReactions(narrow...), `warning: the reaction feed has the kind "sent"`)

	r := s.start(wide...)
	want := []any{funded{"a", 9}, funded{"b", 1}, sent{"a", "b", 2}, funded{"b", 3}}
	got.awaits(t, want...)
	require.NoError(t, r.stop())

	// When the kind is removed on purpose, the old release continues.
	s.held().after(bankWith(got.subscribe(funded{}).Ignoring("sent")), sent{"a", "b", 4}, funded{"b", 5})
	got.awaits(t, append(want, funded{"b", 5})...)
}

func TestWithdrawnCanaryStopsNoSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		var got receiver
		narrow := bankWith(got.subscribe(funded{}))
		old := s.start(narrow...)
		old.put(funded{"a", 9})
		requireDelivered := func(want ...any) {
			t.Helper()
			settle()
			require.Equal(t, want, got.events())
		}

		s.held().after(bankWith(got.subscribe(funded{}, sent{})), funded{"a", 1})
		requireDelivered(funded{"a", 9}, funded{"a", 1})

		// A restart finds the kind in the last claim, and waits exactly at its first event.
		require.NoError(t, old.stop())
		s.held().after(narrow, funded{"a", 2}, sent{"a", "a", 1}, funded{"a", 3})
		s.start(narrow...)
		requireDelivered(funded{"a", 9}, funded{"a", 1}, funded{"a", 2})

		time.Sleep(time.Hour)
		plan := s.plannedReactions(narrow...)
		require.Contains(t, plan, "up to the first event of a kind that it lacks")
		require.NotContains(t, plan, "service.Ignore(")

		s.held().after(bankWith(got.subscribe(funded{}).Ignoring("sent")), sent{"a", "a", 2}, funded{"a", 4})
		requireDelivered(funded{"a", 9}, funded{"a", 1}, funded{"a", 2}, funded{"a", 3}, funded{"a", 4})
	})
}

func TestARemovedKindDoesNotSplitBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		var got receiver
		wide := bankWith(got.subscribe(funded{}, sent{}))
		s.after(wide)

		var backlog, want []any
		for range 20 {
			backlog = append(backlog, funded{"a", 1}, sent{"a", "a", 1})
			want = append(want, funded{"a", 1})
		}
		s.held().after(wide, backlog...)
		s.start(bankWith(got.subscribe(funded{}).Ignoring("sent"))...)
		settle()

		require.Equal(t, want, got.events())
		require.Less(t, len(got.sizes), 10)
	})
}

func TestPlanSaysThatALateFromBeginningDoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got receiver
		all := bankWith(got.subscribe(funded{}).FromBeginning())

		late := onSQLite(t, 3)
		late.after(bank, funded{"a", 1})
		late.after(bankWith(got.subscribe(funded{})), funded{"a", 2})
		require.Contains(t, late.plannedReactions(all...), "warning: the reaction feed has begun without FromBeginning")

		timely := onSQLite(t, 3)
		timely.after(bank, funded{"a", 1})
		timely.after(all, funded{"a", 2})
		require.NotContains(t, timely.plannedReactions(all...), "FromBeginning")
	})
}

func TestSlowReceiverGetsBatchesThatItCanFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const backlog = 1500
		s := onSQLite(t, 1)
		s.fundRaw(0, backlog)
		var calls, delivered atomic.Int64

		s.start(bankWith(service.Subscribe("feed", func(ctx context.Context, batch []service.Message) error {
			for range batch {
				select {
				case <-time.After(110 * time.Millisecond):
					calls.Add(1)
				case <-ctx.Done():
					return errNo
				}
			}
			delivered.Add(int64(len(batch)))
			return nil
		}, funded{}).FromBeginning())...)
		time.Sleep(6 * time.Minute)

		require.EqualValues(t, backlog, delivered.Load())
		require.Less(t, calls.Load(), int64(backlog+300), "only the first batch repeats")
	})
}

func TestCheckpointStopsAtAKindThatItsOwnerLacks(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).leased(time.Hour)
	var got receiver
	wide := bankWith(got.subscribe(funded{}, sent{}))
	old := s.start(bankWith(got.subscribe(funded{}).Ignoring("sent"))...) // that counts only at the start
	old.put(funded{"a", 9})
	soon(t, "the batch has its checkpoint", func() bool { return len(s.logged("waltz.claim:")) == 3 })

	// The owner gets the claim and the new kind's event at once.
	record, err := reaction.Parse(s.logged("waltz.claim:")[2].Data)
	require.NoError(t, err)
	record.Claim.Number++
	record.Claim.Kinds[waltz.NewKind[sent]("sent").Header] = record.Claim.Settled
	s.log.SuspendFeed()
	s.record(0, reaction.Lane{Service: "test", Reaction: "feed"}.ClaimKey(3), &record)
	s.raw(0, "sent", `{"From":"a","To":"a"}`, waltz.LockName("wallets").Text("a"))
	s.log.ResumeFeed()
	soon(t, "the owner has left", func() bool { return len(s.logged("waltz.claim:")) == 5 })

	s.start(wide...).put(funded{"a", 1})
	got.awaits(t, funded{"a", 9}, sent{"a", "a", 0}, funded{"a", 1})
}

func TestSubscriptionAndHistoryReadTheArchive(t *testing.T) {
	s := newArchivedSite(t)
	padding := service.Apply("order", func(*service.Writes, order) {})
	r := s.start(bankWith(padding)...)
	r.put(funded{"a", 1})
	s.trim(r)
	require.NoError(t, r.stop())

	var got receiver
	r = s.start(bankWith(padding, got.subscribe(funded{}, order{}).FromBeginning())...)
	soon(t, "all is delivered", func() bool { return len(got.events()) == 41 })
	require.Equal(t, funded{"a", 1}, got.events()[0])
	require.LessOrEqual(t, slices.Max(got.sizes), 16, "a batch has at most 1 MiB")

	steps, err := stepsOf(r, wallets, "a")
	require.NoError(t, err)
	require.Len(t, steps, 1)
}

func TestEffectGetsThePositionOfItsCause(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.start(bankWith(service.Effect("mail", func(ctx context.Context, _ string, _ funded) (any, error) {
		at := service.PositionOf(ctx)
		cause := s.log.All(0)[at.ID]
		assert.JSONEq(t, `{"Wallet":"a","Amount":1}`, string(cause.Data))
		assert.Equal(t, cause.Time, at.Time)
		return nil, nil
	}))...).put(funded{"a", 1})
	s.outcomes("mail", 1)
}

func TestSubscriptionInASandbox(t *testing.T) {
	t.Parallel()
	got := receiver{check: func(any) error { return errNo }}
	b := service.NewSandbox(bankWith(got.subscribe(funded{}, sent{}))...)
	require.NoError(t, b.Given(funded{"a", 1}, sent{"a", "a", 1}))
	_, err := b.Advance(0)
	require.ErrorIs(t, err, errNo)

	got.check = nil
	require.NoError(t, b.Given(funded{"a", 2}))
	_, err = b.Advance(0)
	require.NoError(t, err)
	require.Equal(t, []any{funded{"a", 1}, sent{"a", "a", 1}, funded{"a", 2}}, got.events())

	for want, mistake := range map[string]service.Event{
		"at least one kind":              got.subscribe(),
		"the type *service_test.funded":  got.subscribe(&funded{}),
		"also names it in Ignoring":      got.subscribe(funded{}).Ignoring("funded"),
		"FromBeginning is only for Subs": idleOn[funded]("mail").FromBeginning(),
	} {
		require.ErrorContains(t, service.NewSandbox(bankWith(mistake)...).Given(), want)
	}
}

func TestKindIsAddedBeforeItsEventsWhileTheArchiveIsAway(t *testing.T) {
	s := newArchivedSite(t)
	padding := service.Apply("order", func(*service.Writes, order) {})
	var got receiver
	r := s.start(bankWith(padding, got.subscribe(sent{}))...)
	r.put(funded{"a", 1})
	putBack := s.trimAndRemove(r)

	r = s.start(bankWith(padding, got.subscribe(sent{}, funded{}))...)
	require.ErrorIs(t, r.tryPutWithin(3*time.Second, funded{"a", 2}), context.DeadlineExceeded)
	putBack()
	r.put(funded{"a", 3})
	got.awaits(t, funded{"a", 3})
}
