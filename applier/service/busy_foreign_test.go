package service_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// endless is a service whose tables never catch up with another program. While they apply one of
// its credits to account 0, it commits the next one. The tests run in virtual time.
type endless struct {
	*running
	accounts *service.Table[int, wallet]
	all      *service.Group[int, wallet, bool, int]
	first    *service.Unique[int, wallet, bool]
	credits  atomic.Int32 // that are in the log
}

type (
	accountCredited struct{ Account int }
	balanceNoted    struct{ Balance int32 }
)

// creditsMax ends the credits, so that a call that starves ends, too.
const creditsMax = 60

// startEndless begins the credits. With letter, the tables have a dead letter that concerns no account.
func startEndless(t *testing.T, letter bool) *endless {
	s := onSQLite(t, 1)
	s.Policy = options(s.log, nil).Policy
	e := &endless{accounts: service.NewTable[int, wallet]("accounts")}
	credit := func(after int32) {
		if after < creditsMax && e.credits.CompareAndSwap(after, after+1) {
			s.raw(0, "credited", `{"Account":0}`, waltz.LockName("accounts").Int(0),
				waltz.LockName("accounts.all").Text("true"), waltz.LockName("accounts.first").Text("true"))
			<-time.After(time.Millisecond) // the memory gets the credit
		}
	}
	e.all = service.NewGroup(e.accounts, "all", func(int, wallet) (bool, bool) { return true, true })
	e.first = service.NewUnique(e.accounts, "first", func(id int, _ wallet) (bool, bool) { return true, id == 0 })

	e.running = s.start(service.Apply("credited", func(w *service.Writes, c accountCredited) {
		e.accounts.Upsert(w, c.Account, func(a *wallet) {
			a.Balance++
			if c.Account == 0 {
				credit(a.Balance)
			}
		})
	}, e.accounts), service.Apply("noted", func(w *service.Writes, n balanceNoted) {
		wallets.Put(w, "noted", wallet(n))
	}, wallets), onSent)
	e.put(accountCredited{1}) // the start is over
	if letter {
		s.raw(0, "sent", `{"From":"nobody","To":"nobody"}`, waltz.LockName("wallets").Text("nobody"))
		require.NoError(t, e.CatchUp(t.Context()))
		require.ErrorAs(t, e.Read(t.Context(), func(context.Context, service.View) error { return nil }), new(*txcontext.IncompleteError))
	}

	credit(0)
	synctest.Wait() // a credit is counted just before it is in the log
	return e
}

func TestARowThatAnotherProgramKeepsChangingStarvesNobody(t *testing.T) {
	firstOf := func(page service.Page[int, wallet], err error) (wallet, error) {
		if err != nil {
			return wallet{}, err
		}
		return page.Entries[0].Row, nil
	}
	declining := func(e *endless, read func(*service.Decision) (wallet, error)) (row wallet, _ error) {
		err := e.do(func(d *service.Decision) (err error) {
			if row, err = read(d); err != nil {
				return err
			}
			return service.Unchanged()
		})
		return row, err
	}
	for name, read := range map[string]func(context.Context, *endless) (wallet, error){
		"Table.Get": func(ctx context.Context, e *endless) (wallet, error) { return e.accounts.Get(ctx, e.Service, 0) },
		"Unique.Get": func(ctx context.Context, e *endless) (wallet, error) {
			found, err := e.first.Get(ctx, e.Service, true)
			return found.Row, err
		},
		"Group.Get": func(ctx context.Context, e *endless) (wallet, error) {
			return firstOf(e.all.Get(ctx, e.Service, true, service.Range[int]{Limit: 10}))
		},
		"a decline": func(_ context.Context, e *endless) (wallet, error) {
			return declining(e, func(d *service.Decision) (wallet, error) { return e.accounts.Read(d, 0) })
		},
		"a decline after a list": func(_ context.Context, e *endless) (wallet, error) {
			return declining(e, func(d *service.Decision) (wallet, error) { return firstOf(e.all.List(d, true, service.Range[int]{})) })
		},
	} {
		for _, letter := range []bool{false, true} { // beside a dead letter, only the memory may answer
			t.Run(fmt.Sprint(name, "/letter=", letter), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					e := startEndless(t, letter)
					before := e.credits.Load()

					row, err := read(t.Context(), e)

					require.NoError(t, err)
					require.GreaterOrEqual(t, row.Balance, before)
					require.Less(t, e.credits.Load(), int32(creditsMax/2), "each credit is a batch of the tables")
				})
			})
		}
	}
}

// The other program ignores reservations, so the log must refuse each execution until the credits end (I5).
func TestADecisionOnASnapshotOfABusyRowIsJudgedAtThatSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEndless(t, false)
		var balances []int32

		require.NoError(t, e.do(func(d *service.Decision) error {
			row, err := e.accounts.Read(d, 0)
			if err != nil {
				return err
			}
			balances = append(balances, row.Balance)
			return d.Put(balanceNoted(row))
		}))

		require.Less(t, balances[0], int32(creditsMax), "the decision has waited for the last credit")
		require.Equal(t, []string{fmt.Sprint("noted|", creditsMax)}, e.rows(2, allWallets))
	})
}
