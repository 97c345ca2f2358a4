package service_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// The first rule takes addresses as they are. The corrected one folds them to lower case.
type signedUp struct {
	User    int64
	Address string
}

type addressOwner struct{ User int64 }

var addresses = service.NewTable[string, addressOwner]("addresses")

const allAddresses = `SELECT id, "user" FROM addresses ORDER BY 2`

func asTyped(w *service.Writes, s signedUp) { addresses.Insert(w, s.Address, addressOwner{s.User}) }

func folded(w *service.Writes, s signedUp) {
	addresses.Insert(w, strings.ToLower(s.Address), addressOwner{s.User})
}

func signingUp(rule func(*service.Writes, signedUp)) service.Event {
	return service.Apply("signed.up", rule, addresses)
}

func (s site) fenced(n int) site { return s.with(func(o *service.Options) { o.Fence = n }) }

// rollBack moves the fence to a number in all partitions, as waltz service fence does.
func (s site) rollBack(terms fence.Terms) {
	s.t.Helper()
	log := s.log.Client()
	for p := range waltz.Partition(s.partitions) {
		h := &fence.History{Service: s.Name}
		all := s.log.All(p)
		for i := range all {
			h = h.With(&all[i])
		}
		_, err := log.Append(s.t.Context(), p, h.Next(terms, waltz.ID(len(all)-1)))
		require.NoError(s.t, err)
	}
}

func (r *running) requireFenced(value any) {
	r.t.Helper()
	err := r.tryPut(value)
	require.ErrorIs(r.t, err, service.ErrFenced)
	require.Equal(r.t, service.CodeUnavailable, r.CodeOf(err))
	require.ErrorIs(r.t, r.readiness(), service.ErrFenced)
}

func TestACorrectedFunctionTakesOverAndIsRolledBack(t *testing.T) {
	onAnySystem(t, 2, func(t *testing.T, s site) {
		mails := make(chan string, 16)
		mailing := func(by string) service.Event {
			return service.Effect("mail", func(_ context.Context, _ string, u signedUp) (any, error) {
				mails <- fmt.Sprint(by, " ", u.User)
				return nil, nil
			})
		}
		old := s.start(signingUp(asTyped), mailing("old"))
		old.put(signedUp{1, "a@x"}, signedUp{2, "A@x"})
		require.ElementsMatch(t, []string{"old 1", "old 2"}, []string{<-mails, <-mails})

		// The corrected function refuses the past, so its version fences nobody.
		refused := s.version(2).fenced(1).start(signingUp(folded), mailing("refused"))
		require.ErrorContains(t, refused.tryPut(signedUp{9, "z@x"}), "(signed.up)")
		require.ErrorContains(t, refused.readiness(), "service.Before")
		old.put(signedUp{3, "B@x"})
		require.Equal(t, "old 3", <-mails)
		require.NoError(t, old.readiness())
		require.NoError(t, refused.stop())

		corrected := []service.Event{signingUp(folded), service.Before(1, asTyped), mailing("next")}
		s.version(2).fenced(1).refuses("these tables have applied such transactions without it", corrected...)
		next := s.version(3).fenced(1).start(corrected...)
		next.put(signedUp{4, "C@x"})
		require.Equal(t, "next 4", awaitMail(mails, 4))
		require.Equal(t, service.CodeDeclined, next.CodeOf(next.tryPut(signedUp{5, "c@X"})))
		old.requireFenced(signedUp{5, "c@X"})
		restarted := s.start(signingUp(asTyped), mailing("old"))
		restarted.requireFenced(signedUp{5, "c@X"})
		require.NoError(t, next.readiness())

		require.NotContains(t, old.logged(), "without taking its lock")
		s.rollBack(fence.Terms{})
		next.requireFenced(signedUp{6, "D@x"})
		old.put(signedUp{6, "D@x"})
		require.Equal(t, "old 6", awaitMail(mails, 6))
		require.NoError(t, old.readiness())
		s.version(3).fenced(1).start(corrected...).requireFenced(signedUp{7, "E@x"}) // a restart undoes nothing

		want := []string{"a@x", "A@x", "B@x", "c@x", "D@x"}
		rebuilt := s.emptied().version(3).fenced(1).start(corrected...)
		for _, r := range []*running{next, rebuilt} {
			require.ElementsMatch(t, want, r.rows(1, `SELECT id FROM addresses`))
		}
	})
}

// awaitMail returns the mail to a user. One to an earlier user may be repeated, if its outcome was fenced.
func awaitMail(mails <-chan string, user int) string {
	for {
		if mail := <-mails; strings.HasSuffix(mail, fmt.Sprint(" ", user)) {
			return mail
		}
	}
}

// The old instance does not learn of the fence before it appends, so only the log can refuse it.
func TestTheFenceHoldsForAnInstanceThatHasNotSeenIt(t *testing.T) {
	type opened struct{ N int }
	onOpened := service.Apply("opened", func(w *service.Writes, o opened) {
		for i := range o.N {
			wallets.Upsert(w, fmt.Sprint(i), func(r *wallet) { r.Balance++ })
		}
	}, wallets)
	for _, memory := range []int{0, -1} {
		for _, rows := range []int{1, 253, 254} {
			synctest.Test(t, func(t *testing.T) {
				s := onSQLite(t, 1).with(func(o *service.Options) { o.MemoryMax = memory })
				old := s.start(onOpened)
				old.put(opened{rows})
				executions := 0
				err := old.do(func(d *service.Decision) error {
					if executions++; executions == 1 {
						s.rollBack(fence.Terms{Number: 1, Version: 2})
					}
					return d.Put(opened{rows})
				})
				require.ErrorIs(t, err, service.ErrFenced, "%d rows", rows)
				require.Len(t, s.log.All(0), 2)
			})
		}
	}
}

func TestNothingOfAChainCommitsAfterTheFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		old := s.start(bank...)
		old.put(funded{"a", 1 << 20}, funded{"b", 0})
		s.log.Delay(roundTrip)
		var senders sync.WaitGroup
		for range 8 {
			senders.Go(func() {
				var err error
				for err == nil {
					err = old.do(sending(sent{"a", "b", 1}))
				}
				assert.ErrorIs(t, err, service.ErrFenced)
			})
		}
		s.version(2).fenced(1).start(bank...)
		senders.Wait()
		require.Positive(t, old.Stats().Rested)
		all := s.log.All(0)
		require.Equal(t, fence.Header, all[len(all)-1].Header)
	})
}

func TestOutcomesOfReactionsAreFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		called := make(chan struct{})
		release := make(chan struct{})
		var laterCalls atomic.Int32
		program := func(call func()) []service.Event {
			return []service.Event{
				onFunded, onSent,
				service.Effect("record", func(context.Context, string, funded) (any, error) { call(); return nil, nil }),
				service.Effect("result", func(_ context.Context, _ string, f funded) (any, error) {
					call()
					return sent{f.Wallet, f.Wallet, 1}, nil
				}),
			}
		}
		old := s.start(program(func() { called <- struct{}{}; <-release })...)
		old.put(funded{"a", 1})
		<-called
		<-called
		s.rollBack(fence.Terms{Number: 1, Version: 2})
		close(release)
		time.Sleep(time.Minute)
		outcomes := func() (n int) {
			for _, c := range s.log.All(0) {
				if strings.HasPrefix(c.Key, "waltz.done:") || strings.HasPrefix(c.Key, "waltz.aside:") {
					n++
				}
			}
			return n
		}
		require.Zero(t, outcomes())
		s.version(2).fenced(1).start(program(func() { laterCalls.Add(1) })...)
		time.Sleep(time.Second) // less than a lease: the lanes were given up
		require.Equal(t, 2, outcomes())
		require.EqualValues(t, 2, laterCalls.Load())
	})
}

// Within one Version, the old release shares the tables, and must not apply what the new one commits.
func TestAFenceWithinAVersion(t *testing.T) {
	s := onSQLite(t, 1)
	old := s.start(signingUp(asTyped))
	old.put(signedUp{1, "A@x"})
	alone := s.emptied().start(signingUp(asTyped))
	next := s.fenced(1).start(signingUp(folded), service.Before(1, asTyped))
	next.put(signedUp{2, "B@x"})
	require.Equal(t, []string{"A@x|1", "b@x|2"}, next.rows(2, allAddresses))
	require.ErrorIs(t, alone.ends(), service.ErrOutdated)
	require.Error(t, old.tryPut(signedUp{3, "C@x"}))
	require.NoError(t, next.readiness())
}

func TestAForgottenEarlierFunctionCanBeAdded(t *testing.T) {
	s := onSQLite(t, 1)
	s.after([]service.Event{signingUp(asTyped)}, signedUp{1, "a@x"}) // both functions agree on it, so no start sees the edit
	s.fenced(1).after([]service.Event{signingUp(folded)}, signedUp{2, "B@x"})
	r := s.fenced(1).start(signingUp(folded), service.Before(1, asTyped))
	require.Contains(t, r.logged(), "a release without it has used these tables")
	require.Equal(t, []string{"a@x|1", "b@x|2"}, r.rows(2, allAddresses))
}

func TestMigrateTakesNothingOver(t *testing.T) {
	s := onSQLite(t, 1)
	old := s.start(signingUp(asTyped))
	old.put(signedUp{1, "A@x"})
	require.NoError(t, service.Migrate(t.Context(), s.fenced(1).Options, signingUp(asTyped), onFunded))
	require.Empty(t, s.sql(allWallets))
	old.put(signedUp{2, "B@x"})
}

func TestMistakesWithTheFence(t *testing.T) {
	s := onSQLite(t, 1)
	s.refuses("has a function for Before(1), and Options.Fence is 0", signingUp(folded), service.Before(1, asTyped))
	s.fenced(1).refuses("two functions for Before(1)", signingUp(folded), service.Before(1, asTyped), service.Before(1, asTyped))
	s.fenced(1).refuses("has no such kind", onFunded, service.Before(1, asTyped))
	s.fenced(-1).refuses("Fence", onFunded)
	r := s.fenced(1).start(signingUp(folded), service.Before(1, asTyped))
	r.put(signedUp{1, "a"})
	_, err := r.Decide(t.Context(), "waltz.fence:test:2", func(d *service.Decision) error { return d.Put(signedUp{2, "b"}) })
	require.Equal(t, service.CodeInvalid, r.CodeOf(err))
	require.NoError(t, r.stop())
	require.Contains(t, s.fenced(1).start(signingUp(folded)).logged(), "a rebuild would give other rows")
}
