package ledger

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// newLedger starts an instance with a database of its own.
func newLedger(t *testing.T, log *waltztest.Log, o txcontext.Options) *Ledger {
	file, client := filepath.Join(t.TempDir(), "ledger.db"), log.Client()
	db, err := sqlite.OpenDB(file)
	require.NoError(t, err)
	defer db.Close()
	require.NoError(t, Migrations(migrations.SQLite).Up(t.Context(), db))

	view, err := sqlite.Open(t.Context(), client, file, applier.Options{Name: "ledger"}, Handlers[sqlite.Tx](migrations.SQLite)...)
	require.NoError(t, err)
	l, err := New(client, view, migrations.SQLite, o)
	require.NoError(t, err)

	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, view.Run(t.Context())) })
	t.Cleanup(func() {
		running.Wait()
		assert.NoError(t, l.Runner.Close())
		assert.NoError(t, view.Close())
	})
	return l
}

func open(t *testing.T, l *Ledger, a Account, o Opening) {
	_, err := l.OpenAccount(t.Context(), a, o)
	require.NoError(t, err)
}

// Each pair of calls runs at two instances, and both decide before either commits. Only the log can keep them apart.
func TestRaces(t *testing.T) {
	type call func(ctx context.Context, l *Ledger, key string, paid Position, hold Hold) (Receipt, error)
	pay := func(from, to Account, amount int64) call {
		return func(ctx context.Context, l *Ledger, key string, _ Position, _ Hold) (Receipt, error) {
			return l.Transfer(ctx, key, Transfer{From: from, To: to, AmountMinor: amount})
		}
	}
	hold := func(ctx context.Context, l *Ledger, key string, _ Position, _ Hold) (Receipt, error) {
		return l.PlaceHold(ctx, key, Reservation{From: 1, To: 2, AmountMinor: 60, ExpiresAt: time.Now().Add(time.Hour)})
	}
	capture := func(ctx context.Context, l *Ledger, key string, _ Position, h Hold) (Receipt, error) {
		return l.CaptureHold(ctx, key, 1, h.ID, Capture{AmountMinor: 1})
	}
	release := func(ctx context.Context, l *Ledger, key string, _ Position, h Hold) (Receipt, error) {
		return l.ReleaseHold(ctx, key, 1, h.ID)
	}
	reverse := func(ctx context.Context, l *Ledger, key string, paid Position, _ Hold) (Receipt, error) {
		return l.Reverse(ctx, key, paid, Note{})
	}
	closeEmpty := func(ctx context.Context, l *Ledger, _ string, _ Position, _ Hold) (Receipt, error) {
		return l.CloseAccount(ctx, 3)
	}

	for name, race := range map[string]struct {
		first, second call
		refusal       error // of the second one; without one, it must commit without a conflict
	}{
		"two payments":         {pay(1, 2, 60), pay(1, 3, 60), ErrFunds},
		"two holds":            {hold, hold, ErrFunds},
		"hold and payment":     {hold, pay(1, 2, 60), ErrFunds},
		"release and capture":  {release, capture, ErrNoHold},
		"two reversals":        {reverse, reverse, ErrReversed},
		"credit and closure":   {pay(1, 3, 1), closeEmpty, ErrNotEmpty},
		"closure and credit":   {closeEmpty, pay(1, 3, 1), ErrClosed},
		"two credits":          {pay(1, 3, 1), pay(2, 3, 1), nil},
		"a credit and a debit": {pay(1, 2, 1), pay(2, 3, 1), nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := waltztest.New(t, 1)
			one := newLedger(t, log, txcontext.Options{})
			open(t, one, 1, Opening{DepositMinor: 100})
			open(t, one, 2, Opening{DepositMinor: 100})
			open(t, one, 3, Opening{})
			// The reversal of a withdrawal debits no customer, so only its own lock can stop a second one.
			withdrawal := Entry{Kind: KindTransfer, BookedOn: "2026-01-01", From: 1, To: Cash(0), Currency: HomeCurrency, AmountMinor: 5}
			withdrawal.Postings = withdrawal.Move(1, Cash(0))
			paid, err := one.Import(t.Context(), "paid", withdrawal)
			require.NoError(t, err)
			held, err := one.PlaceHold(t.Context(), "held", Reservation{From: 1, To: 2, AmountMinor: 5, ExpiresAt: time.Now().Add(time.Hour)})
			require.NoError(t, err)

			// The first call commits after the second one has decided.
			var executions, refusedAppends atomic.Int64
			other := newLedger(t, log, txcontext.Options{Hooks: txcontext.Hooks{
				Executed: func(waltz.Partition, time.Duration) {
					if executions.Add(1) == 1 {
						_, err := race.first(t.Context(), one, "first", paid.Position, *held.Entry.Hold)
						assert.NoError(t, err)
					}
				},
				Appended: func(_ waltz.Partition, _ time.Duration, err error) {
					if err != nil {
						refusedAppends.Add(1)
					}
				},
			}})
			require.NoError(t, other.View.WaitFor(t.Context(), 0, held.ID))
			_, err = race.second(t.Context(), other, "second", paid.Position, *held.Entry.Hold)

			require.ErrorIs(t, err, race.refusal)
			require.True(t, race.refusal != nil || refusedAppends.Load() == 0, "the two must not conflict")
		})
	}
}

func TestLimits(t *testing.T) {
	log := waltztest.New(t, 1)
	l := newLedger(t, log, txcontext.Options{})
	var legs []Leg
	for a := range Account(legsMax) {
		open(t, l, a+1, Opening{Unlimited: true})
		legs = append(legs, Leg{a + 1, int64(a%2*2 - 1)})
	}
	_, err := l.Post(t.Context(), "most legs", Order{Legs: legs})
	require.NoError(t, err)

	for i := range holdsMax + 1 {
		_, err = l.PlaceHold(t.Context(), fmt.Sprint(i), Reservation{From: 3, To: 4, AmountMinor: AmountMax, ExpiresAt: time.Now().Add(time.Hour)})
		require.Equal(t, i == holdsMax, err != nil, err)
	}
	require.ErrorIs(t, err, ErrTooManyHolds)

	// No request may have such an amount, but a million of them add up to it.
	huge := Entry{Kind: KindTransfer, BookedOn: "2026-01-01", From: 1, To: 2, Currency: HomeCurrency, AmountMinor: TurnoverMax - 2}
	huge.Postings = huge.Move(1, 2)
	_, err = l.Import(t.Context(), "huge", huge)
	require.NoError(t, err)
	require.NoError(t, l.View.WaitFor(t.Context(), 0, waltz.ID(len(log.All(0))-1)))
	for _, beyond := range []Transfer{{From: 1, To: 3, AmountMinor: 2}, {From: 3, To: 2, AmountMinor: 2}} {
		_, err = l.Transfer(t.Context(), "beyond", beyond)
		require.ErrorIs(t, err, ErrTurnover)
	}
	_, err = l.Transfer(t.Context(), "the last unit", Transfer{From: 1, To: 2, AmountMinor: 1})
	require.NoError(t, err)
}
