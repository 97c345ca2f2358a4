package service_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// splitOff returns the site of another service, with its own database.
func (s site) splitOff(name string) site { return s.emptied().named(name) }

// requireOneKeyEach fails unless the provider was called for some books, and for each with one key of its own.
func (p *postOffice) requireOneKeyEach(t *testing.T, books int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()

	distinct := map[string]bool{}
	for book, keys := range p.keys {
		require.Len(t, slices.Compact(slices.Clone(keys)), 1, book)
		distinct[keys[0]] = true
	}
	require.Len(t, distinct, books)
}

func TestReactionsMoveAmongServicesUnderLoad(t *testing.T) {
	testrun.Long(t)
	for seed := range uint64(testrun.Size(1, 1, 10)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			onAnySystem(t, 2, func(t *testing.T, s site) { moveAtRandom(t, s.leased(300*time.Millisecond), seed) })
		})
	}
}

// moveAtRandom lets three services take up and drop two reactions. So at times several have them, and at times none.
func moveAtRandom(t *testing.T, s site, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	var calls atomic.Int64
	post := postOffice{reply: func(_ context.Context, l lent) (any, error) {
		if calls.Add(1)%3 == 0 {
			return nil, errors.New("the mail was sent, but the answer is lost")
		}
		return announced(l), nil
	}}
	announce := post.effect().With(service.ReactionOptions{BackoffMin: 50 * time.Millisecond, Attempts: 100})
	reward := service.Then("reward", 0, func(d *service.Decision, _ announced) error { return d.Put(funded{"post", 1}) })
	releases := map[bool][]service.Event{
		true:  withLibrary(onFunded, announce.MovedFrom(s.Name), reward.MovedFrom(s.Name)),
		false: withLibrary(onFunded, service.Ignore("announce"), service.Ignore("reward")),
	}

	sites := []site{s, s.splitOff("mail"), s.splitOff("courier")}
	reacts := []bool{true, false, false}
	var instances []*running
	for i := range sites {
		instances = append(instances, sites[i].start(releases[reacts[i]]...))
		instances[i].put(lent{sites[i].Name})
	}

	lentBooks := len(sites)
	for range testrun.Size(5, 10, 12) {
		i := random.IntN(len(sites))
		batch, _ := books(lentBooks, lentBooks+12)
		lentBooks += len(batch)
		lender := instances[(i+1)%len(sites)]
		lender.put(batch[:4]...)
		var load sync.WaitGroup
		load.Go(func() { lender.put(batch[4:]...) })

		if kill := random.IntN(2) == 0; kill {
			require.NoError(t, instances[i].Close())
		} else {
			require.NoError(t, instances[i].stop())
		}
		switch random.IntN(4) {
		case 0:
			sites[i].Fence++
		case 1:
			sites[i].Version = max(sites[i].Version, 1) + 1
		}
		reacts[i] = !reacts[i]
		instances[i] = sites[i].start(releases[reacts[i]]...)
		instances[i].put(returned{s.Name})
		load.Wait()
	}
	if !slices.Contains(reacts, true) {
		sites[1].start(releases[true]...)
	}

	s.outcomes("announce", lentBooks)
	s.outcomes("reward", lentBooks)
	post.requireOneKeyEach(t, lentBooks)
	s.requireKeysOnce()
	for _, r := range instances {
		require.Equal(t, []string{fmt.Sprint("post|", lentBooks)}, r.rows(2, allWallets))
	}
}

func TestOpenTasksMoveAwayAndBack(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2).clocked()
	var post postOffice
	dropped := withLibrary(service.Ignore("announce"), service.Ignore("fine"))
	moved := withLibrary(post.effect().MovedFrom("test"), fine.MovedFrom("test"))

	// A decision waits only for the reactions of its own partition, but a plan describes those of the first.
	origin := s.held().start(withLibrary(post.effect(), fine)...)
	origin.put(lent{"before"})
	require.NoError(t, origin.readiness())
	require.NoError(t, origin.stop())
	s.after(dropped, lent{"between"})

	mail := s.splitOff("mail")
	require.Contains(t, mail.plannedReactions(withLibrary(fine)...), `warning: the reaction fine has the name and the causes of a reaction that began in the service "test"`)
	require.NotContains(t, mail.plannedReactions(withLibrary(fine.FromNowOn(), idleOn[returned]("announce"))...), "warning")
	require.Contains(t, mail.plannedReactions(moved...), `change: the reaction fine moves here from the service "test"`)
	adopter := mail.start(moved...)
	s.outcomes("announce", 2)
	s.log.Advance(week)
	s.outcomes("fine", 2)
	adopter.put()
	require.Empty(t, mail.plannedReactions(moved...))
	require.Empty(t, adopter.logged())

	back := s.start(withLibrary(post.effect(), fine)...)
	back.put(returned{"before"})
	require.Contains(t, mail.plannedReactions(dropped...), `fine continues in the service "test"`)
	require.NoError(t, adopter.stop())
	back.put(lent{"after"})
	s.outcomes("announce", 3)
	require.Equal(t, map[string]int{"before": 1, "between": 1, "after": 1}, post.calls())
	require.Equal(t, []string{"before", "between"}, back.rows(1, `SELECT id FROM loans WHERE fined ORDER BY id`))
}

func TestAnUnsafeMoveIsRefused(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	s.after(withLibrary(fine), lent{"a"})
	const remedy = `declare it with .MovedFrom("test")`

	mail := s.splitOff("mail")
	mail.refuses("only for Effect and Then", withAlarms(ring.MovedFrom("test"))...)
	mail.refuses("only for Effect and Then", withLibrary(onFunded.MovedFrom("test"))...)
	mail.refuses("want the Options.Name", withLibrary(fine.MovedFrom("a:b"))...)
	mail.refuses(remedy, withLibrary(fine.MovedFrom("tset"))...)
	mail.refuses("has other causes", withLibrary(idleOn[returned]("fine").MovedFrom("test"))...)
	require.Contains(t, mail.plannedReactions(withLibrary(idleOn[lent]("fines").MovedFrom("test"))...), "warning: the reaction fines has never run")

	mail.after(withLibrary(fine.MovedFrom("test")), lent{"b"})
	mail.refuses(remedy, withLibrary(fine)...)
	mail.emptied().refuses(remedy, withLibrary(fine)...)

	courier := s.splitOff("courier")
	courier.refuses(remedy, withLibrary(fine.MovedFrom("mail"))...)
	courier.after(withLibrary(fine), lent{"c"})
	courier.refuses("with its own keys", withLibrary(fine.MovedFrom("test"))...)
}

func TestAMoveIsCheckedAgainWhenTheTablesHaveCaughtUp(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	mistyped, err := service.Open(t.Context(), s.splitOff("mail").Options, withLibrary(fine.MovedFrom("tset"))...)
	require.NoError(t, err)
	s.after(withLibrary(fine), lent{"a"})

	ctx, cancel := context.WithTimeout(t.Context(), waitMax)
	defer cancel()
	require.ErrorContains(t, mistyped.Run(ctx), `.MovedFrom("test")`)
	require.Empty(t, s.logged("waltz.ask:"))
}

func TestSplitServicesStartOnANewLog(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	var post postOffice

	s.splitOff("mail").start(withLibrary(post.effect().MovedFrom("test"))...).put(lent{"a"})
	s.start(withLibrary(fine, service.Ignore("announce"))...).put(lent{"b"})

	s.outcomes("announce", 2)
}

func TestAReleaseFromBeforeAMoveStarts(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	s.after(withLibrary(fine), lent{"a"})
	mail := s.splitOff("mail")
	thank := idleOn[returned]("thank")
	mail.after(withLibrary(thank), lent{"b"})
	mail.after(withLibrary(thank, fine.MovedFrom("test")), lent{"c"})

	require.Contains(t, mail.emptied().start(withLibrary(thank)...).logged(), "has the reaction fine, and this release lacks it")
}

func TestKeysOfAMovedReactionExpireOnlyWhenSettled(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	post := postOffice{reply: func(_ context.Context, l lent) (any, error) {
		if l.Book == "stuck" {
			return nil, service.RetryAfter(week, nil)
		}
		return nil, nil
	}}
	old := s.start(withLibrary(post.effect(), fine)...)
	old.put(lent{"settled"}, lent{"stuck"}, lent{"done"})
	s.outcomes("announce", 2)
	require.NoError(t, old.stop())

	mail := s.splitOff("mail").expiring()
	moved := post.effect().MovedFrom("test")
	adopter := mail.start(withLibrary(moved)...)
	adopter.put(returned{"done"})
	mail.horizonAt(1)

	// Record 1 may precede the adoption, and then does not list the reaction. So the test waits for a later sweep,
	// whose last step deletes the key of record 1.
	soon(t, "the adoption", func() bool { return len(mail.logged("waltz.ask:mail::adopted:announce:")) > 0 })
	mail.pass(2, 5)
	mail.awaitKeyRows(horizon.Key("mail", 1), 0)
	mail.awaitKeyRows("waltz.horizon:", 3)
	require.Zero(t, mail.keyRows("waltz.claim:test:fine:"))
	require.Equal(t, 1, mail.keyRows("waltz.done:"))
	require.NoError(t, adopter.stop())

	mail.refuses("RequestKeysFor has already deleted", withLibrary(moved, fine.MovedFrom("test"))...)
	require.Contains(t, mail.plannedReactions(withLibrary(moved, fine)...), "fine has the name and the causes")
	post.reply = nil
	adopter = mail.start(withLibrary(moved)...)
	s.outcomes("announce", 3)
	require.NoError(t, adopter.stop())

	// The last release takes the adopted keys for those of another service, and deletes them.
	mail.after(withLibrary(service.Ignore("announce")), lent{"late"})
	mail.execAll(`DELETE FROM waltz_keys WHERE CAST(business_key AS TEXT) LIKE 'waltz.claim:test:%'`)
	mail.refuses("raise Options.Version", withLibrary(moved)...)
	mail.version(2).start(withLibrary(moved)...)
	s.outcomes("announce", 4)
	require.Equal(t, 1, post.calls()["done"])
	post.requireOneKeyEach(t, 4)
}

func TestASharedReactionDoesNotReleaseAnotherServiceAfterARestore(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	running := s.start(withLibrary(idleOn[lent]("announce"))...)
	running.put(lent{"a"})
	s.outcomes("announce", 1)
	inherited := &reaction.Claim{Header: waltz.NewKind[lent]("lent").Header, Log: "the ancestor"}
	s.record(0, reaction.Lane{Service: "mail", Reaction: "fine"}.ClaimKey(0), &reaction.Record{Step: reaction.Claimed, Claim: inherited})

	s.splitOff("mail").start(withLibrary(fine, idleOn[lent]("announce").MovedFrom("test"))...)

	s.awaitKeys("waltz.ask:mail::held:", 1)
}
