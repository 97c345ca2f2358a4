package service_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

var backOnce = servicedb.Move{Back: true}

// operatorsFence reads the fence as waltz service fence does.
func (s site) operatorsFence() *servicedb.Fence {
	survey, err := servicedb.Find(s.t.Context(), s.address)
	require.NoError(s.t, err)
	f := &servicedb.Fence{Log: s.log.Client(), Versions: survey.Of(s.Name), Limit: context.WithCancel, Status: func(string) {}}
	require.NoError(s.t, f.Read(s.t.Context()))
	return f
}

// requireMove moves the fence, and returns the inverse.
func (s site) requireMove(m servicedb.Move) servicedb.Move {
	s.t.Helper()
	out, err := s.operatorsFence().Move(s.t.Context(), m)
	require.NoError(s.t, err)
	return servicedb.Move{Target: *out.Undo}
}

func (s site) refusesMove(want string, m servicedb.Move) {
	s.t.Helper()
	before := len(s.log.All(0))
	_, err := s.operatorsFence().Move(s.t.Context(), m)
	require.ErrorContains(s.t, err, want)
	require.Len(s.t, s.log.All(0), before)
}

// The command's verdict is compared with what the old release then does.
func TestARollbackIsRefusedIfTheOldReleaseCannotRun(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	type fundedWithNote struct {
		Wallet string
		Amount int32
		Note   string `json:",omitzero"`
	}
	type flaggedWallet struct {
		Balance int32
		Large   *bool
	}
	withField := service.Apply("funded", func(w *service.Writes, f fundedWithNote) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
	}, wallets)
	flagged := service.NewTable[string, flaggedWallet]("wallets")
	withColumn := service.Apply("funded", func(w *service.Writes, f funded) {
		flagged.Upsert(w, f.Wallet, func(r *flaggedWallet) {
			r.Balance += f.Amount
			if f.Amount > 100 {
				r.Large = new(true)
			}
		})
	}, flagged)
	latest := service.NewTable[string, wallet]("latest")
	withTable := service.Apply("funded", func(w *service.Writes, f funded) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
		latest.Put(w, f.Wallet, wallet{f.Amount})
	}, wallets, latest).FromNowOn()
	type fundedWidely struct {
		Wallet string
		Amount int64
	}
	widened := service.Apply("funded", func(w *service.Writes, f fundedWidely) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += int32(f.Amount) })
	}, wallets)
	type events = []service.Event
	for name, c := range map[string]struct {
		old      service.Event
		version  int
		next     events
		put      any
		obstacle string
	}{
		"unused kind":               {onFunded, 1, bank, funded{"a", 1}, ""},
		"kind":                      {onFunded, 1, bank, sent{"a", "a", 1}, `the kind "sent"`},
		"kind of another version":   {onFunded, 2, bank, sent{"a", "a", 1}, `the kind "sent"`},
		"unused field":              {onFunded, 1, events{withField}, fundedWithNote{"a", 1, ""}, ""},
		"field":                     {onFunded, 1, events{withField}, fundedWithNote{"a", 1, "x"}, `the field "Note" of the kind "funded"`},
		"ignored field":             {onFunded.Ignoring("Note"), 1, events{withField}, fundedWithNote{"a", 1, "x"}, ""},
		"wider type":                {onFunded, 1, events{widened}, fundedWidely{"a", 1 << 40}, `the Go type int64 in the field "Amount"`},
		"type of another version":   {onFunded, 2, events{widened}, fundedWidely{"a", 1 << 40}, "the Go type int64"},
		"unused column":             {onFunded, 1, events{withColumn}, funded{"a", 1}, ""},
		"column":                    {onFunded, 1, events{withColumn}, funded{"a", 500}, "the column wallets.large"},
		"column of another version": {onFunded, 2, events{withColumn}, funded{"a", 500}, ""},
		"table":                     {onFunded, 1, events{withTable}, funded{"a", 1}, `the table latest as changed by the kind "funded"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := onSQLite(t, 1)
			s.after(events{c.old}, funded{"a", 1})
			s.version(c.version).fenced(1).after(c.next, c.put)
			if c.obstacle == "" {
				s.requireMove(backOnce)
				s.after(events{c.old}, funded{"a", 1})
				return
			}
			s.refusesMove(c.obstacle, servicedb.Move{Target: fence.Target{To: new(0)}})
			undo := s.requireMove(servicedb.Move{Back: true, Force: true})
			if old, err := s.try(c.old); err == nil {
				require.ErrorIs(t, old.ends(), service.ErrOutdated)
			}
			s.requireMove(undo)
			s.version(c.version).fenced(1).after(c.next, c.put)
		})
	}
}

func TestTheRollbackOfAnIndexIsUndone(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onAnySystem(t, 2, func(t *testing.T, s site) {
		plain := []service.Event{newRoster().kind()}
		indexed := fullRoster()
		s.after(plain, enrol(0, "zoe", "t0"))
		s.after([]service.Event{indexed.kind()}, enrol(1, "ann", "t0"))
		s.refusesMove("knows no release", servicedb.Move{Target: fence.Target{Without: []string{"players.nick"}}})

		undo := s.requireMove(backOnce)
		require.Equal(t, []string{"--to", "0", "--with", "players.nick,players.team"}, undo.Flags())
		repeated, err := s.operatorsFence().Move(t.Context(), backOnce)
		require.NoError(t, err)
		require.Nil(t, repeated.Undo)
		old := s.start(plain...)
		old.put(enrol(2, "bob", "t1"))
		s.awaitEntries(0)

		again := s.requireMove(undo)
		now := s.start(indexed.kind())
		now.requireTeams(indexed)
		require.Equal(t, service.CodeDeclined, now.CodeOf(now.tryPut(enrol(3, "BOB", "t0"))))
		require.Equal(t, []string{"--to", "0", "--without", "players.nick,players.team"}, again.Flags())
	})
}

func TestTheRollbackOfExpiringKeysIsUndone(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(onFunded)
	old.put(funded{"a", 1})
	s.refusesMove("has never had", servicedb.Move{Target: fence.Target{With: []string{"expiring-keys"}}})
	next := s.expiring().start(onFunded)
	next.put(funded{"a", 1})

	undo := s.requireMove(backOnce)
	require.Equal(t, []string{"--to", "0", "--with", "expiring-keys"}, undo.Flags())
	old.put(funded{"a", 1})
	require.ErrorIs(t, next.tryPut(funded{"a", 1}), service.ErrFenced)

	s.requireMove(undo)
	next.put(funded{"a", 1})
	require.ErrorIs(t, old.tryPut(funded{"a", 1}), service.ErrFenced)
}

func TestARollbackWaitsForTheTransactionsOfTheNewerFunction(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	events := []service.Event{onFunded.AcceptUnlocked()}
	s.after(events, funded{"a", 1})
	s.fenced(1).after(events, funded{"a", 1})
	s.raw(0, "funded", `{"Wallet":"a","Amount":1}`)
	s.refusesMove("the tables lack transaction 3 of partition 0", backOnce)

	f := s.operatorsFence()
	f.ApplyWait = waitMax
	start := sync.OnceFunc(func() { s.fenced(1).start(events...) })
	f.Status = func(string) { start() }
	_, err := f.Move(t.Context(), backOnce)
	require.NoError(t, err)
	s.after(events, funded{"a", 1})
}

func TestAFirstUseDuringARollbackReturnsTheFence(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{onFunded}, funded{"a", 1})
	next := s.fenced(1).start(bank...)
	next.put(funded{"a", 1})

	f := s.operatorsFence()
	requests := 0
	f.Limit = func(ctx context.Context) (context.Context, context.CancelFunc) {
		if requests++; requests == 4 { // the append, after the target, the other services and the check
			next.put(sent{"a", "a", 1})
		}
		return context.WithCancel(ctx)
	}
	_, err := f.Move(t.Context(), backOnce)
	require.ErrorContains(t, err, `the kind "sent"`)
	require.Len(t, f.Partitions[0].History.Entries, 3)
	next.put(funded{"a", 1})
}

func TestADecisionThatARollbackOvertakesUsesNoColumn(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{onPlainCards}, addA)
	next := s.fenced(1).start(onTaggedCards...)
	rollBack := sync.OnceValue(func() error {
		_, err := s.operatorsFence().Move(t.Context(), backOnce)
		return err
	})
	err := next.do(func(d *service.Decision) error { return errors.Join(rollBack(), d.Put(cardTagged{"a", "red"})) })
	require.ErrorIs(t, err, service.ErrFenced)
	require.Equal(t, service.CodeUnavailable, next.CodeOf(err))
	s.after([]service.Event{onPlainCards})
}

func TestARollbackToAVersionNeedsItsTables(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(signingUp(asTyped))
	old.put(signedUp{Address: "a", User: 1})
	lenient := signingUp(func(w *service.Writes, s signedUp) { addresses.Put(w, s.Address, addressOwner{s.User}) })
	s.version(2).fenced(1).after([]service.Event{lenient}, signedUp{Address: "a", User: 2})
	require.NoError(t, old.CatchUp(t.Context()))
	require.NoError(t, old.stop())
	s.refusesMove("version 1 has dead letters", backOnce)

	_, err := servicedb.Drop(t.Context(), s.address, &s.operatorsFence().Versions[0], servicedb.DropOptions{Force: true})
	require.NoError(t, err)
	s.refusesMove("its version was dropped", backOnce)
}

func TestThePlanOfAVersionThatWasRolledBackNamesItsDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		lenient := signingUp(func(w *service.Writes, s signedUp) { addresses.Put(w, s.Address, addressOwner{s.User}) })
		s.after([]service.Event{lenient}, signedUp{Address: "a", User: 1})
		strict := s.version(2).fenced(1).start(signingUp(asTyped))
		strict.put(signedUp{Address: "b", User: 2})
		settle()
		s.requireMove(backOnce)

		s.start(lenient).put(signedUp{Address: "a", User: 3})
		settle() // version 1 records that it serves again, and version 2 stores the dead letter

		require.Contains(t, s.version(2).fenced(2).findingsAt("warning", signingUp(asTyped)), "version 2 lack 1 transaction")
		require.NotContains(t, s.findingsAt("warning", lenient), "lack 1 transaction")
	})
}

func TestGoingBackDoesNotSkipARelease(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{onFunded}, funded{"a", 1})
	s.refusesMove("has not moved the fence", backOnce)
	s.fenced(1).after([]service.Event{onFunded}, funded{"a", 1})
	s.fenced(1).after(bank, funded{"a", 1})
	s.refusesMove("to undo the earlier takeover, use --to 0", backOnce)
	s.fenced(1).after(bank, sent{"a", "a", 1})
	s.refusesMove(`the previous release can't return, because transactions have used the kind "sent"`, backOnce)
	require.Contains(t, s.fenced(1).deployPlan(onFunded).String(), "roll forward")
}

func TestGoingBackFromAReleaseThatNeverTookOverMovesNothing(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 1})
	s.fenced(1).after(bank, funded{"a", 1})
	require.NoError(t, service.Migrate(t.Context(), s.fenced(2).Options, bank...))
	s.refusesMove("has not taken over", backOnce)
}

func TestARollbackWithinAVersionAsksForTheNextFence(t *testing.T) {
	t.Parallel()
	const advice = "soon deploy its logic with Fence 2"
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 1})
	require.Contains(t, s.fenced(1).deployPlan(bank...).Rollback.Reason, advice)
	s.fenced(1).after(bank, funded{"a", 1})
	out, err := s.operatorsFence().Move(t.Context(), backOnce)
	require.NoError(t, err)
	require.Contains(t, strings.Join(out.Warnings, "\n"), advice)
	require.Contains(t, s.deployPlan(bank...).String(), advice)
}

func TestEitherReleaseServesAfterHalfATakeover(t *testing.T) {
	t.Parallel()
	for _, serves := range []int{0, 1} {
		s := onSQLite(t, 2)
		s.after(bank, funded{"a", 1})
		s.log.Append(0, (&fence.History{Service: s.Name}).Next(fence.Terms{Number: 1, Version: 1}, waltz.ID(len(s.log.All(0))-1)))
		if serves == 0 {
			require.Equal(t, []string{"--to", "1"}, s.requireMove(backOnce).Flags())
		}
		r := s.fenced(serves).start(bank...)
		r.put(funded{"a", 1})
		s.eventually(func() bool { return r.Check(t.Context()) == nil })
	}
}
