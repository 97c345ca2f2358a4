//go:build compat

package compat

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

const (
	accounts = 6         // so few that many transfers conflict
	deposit  = 1_000_000 // so much that none is declined
)

// bank is a program of both releases on one log, with the balances that their answers imply.
type bank struct {
	*fixture
	start func(release) *instance

	mu       sync.Mutex
	balances [accounts + 1]int // by account, from 1 on
}

// teller is an instance of the program, with callers that keep it busy.
type teller struct {
	*instance
	transfers atomic.Int64
	ending    atomic.Bool
	callers   errgroup.Group
}

// Instances of a program with transaction contexts share one database.
func rollContexts(f *fixture) {
	f.serveLog()
	db := newDatabase(f.t, f.system)
	execute(f.t, db, "CREATE TABLE account (account_id bigint PRIMARY KEY, balance_minor bigint NOT NULL)")
	b := &bank{fixture: f, start: deploy(f.t, "teller", f.log, db).serve}
	b.roll(db)
}

// The ledgers of both releases have different tables, so each has its own database. They take the same locks.
func rollLedgers(f *fixture) {
	f.serveLog()
	dbs := map[string]string{last.name: newDatabase(f.t, f.system), checkout.name: newDatabase(f.t, f.system)}
	b := &bank{fixture: f, start: func(r release) *instance {
		return startInstance(f.t, r.ledger(f.t), ledgerArgs(r, "serve", f.log, dbs[r.name], "--request-max", "1m")...)
	}}
	b.roll(dbs[last.name])

	b.start(checkout).stop(f.t) // it catches up
	for _, r := range []release{last, checkout} {
		run(f.t, r.ledger(f.t), ledgerArgs(r, "check", f.log, dbs[r.name])...)
	}
	run(f.t, checkout.waltz(f.t), "status", "--log", f.log, "--db", dbs[checkout.name]) // no lock was missing
}

// roll replaces the last release under load, and then replaces it again. In the end, each balance in its database is
// exactly what the answered transfers give.
func (b *bank) roll(db string) {
	f := b.fixture
	leaving := b.serve(last)
	for account := 1; account <= accounts; account++ {
		leaving.send(http.StatusCreated, "PUT", fmt.Sprint("/v1/accounts/", account), "", fmt.Sprintf(`{"deposit_minor":%d}`, deposit))
		b.balances[account] = deposit
	}
	b.keepBusy(leaving)

	for _, r := range []release{checkout, last} {
		coming := b.serve(r)
		b.keepBusy(coming)
		coming.awaitTransfers()
		leaving.awaitTransfers()

		leaving.endLoad()
		leaving.stop(f.t)
		coming.awaitTransfers()
		leaving = coming
	}
	leaving.endLoad()

	// The second half of a transfer between partitions follows its answer.
	for account := 1; account <= accounts; account++ {
		awaitRows(f.t, leaving.daemon, db, fmt.Sprint("SELECT balance_minor FROM account WHERE account_id = ", account), strconv.Itoa(b.balances[account]))
	}
	leaving.stop(f.t)
}

func (b *bank) serve(r release) *teller {
	return &teller{instance: b.start(r)}
}

func (b *bank) keepBusy(at *teller) {
	for range 4 {
		at.callers.Go(func() error {
			for !at.ending.Load() {
				if err := b.transfer(at); err != nil {
					return err
				}
			}
			return nil
		})
	}
	b.t.Cleanup(at.endLoad)
}

func (b *bank) transfer(at *teller) error {
	pair := mathrand.Perm(accounts)
	from, to, amount := pair[0]+1, pair[1]+1, mathrand.IntN(9)+1
	body := fmt.Sprintf(`{"from":%d,"to":%d,"amount_minor":%d}`, from, to, amount)
	if _, err := at.postUntilDone("/v1/transfers", rand.Text(), body); err != nil {
		return err
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.balances[from] -= amount
	b.balances[to] += amount
	at.transfers.Add(1)
	return nil
}

// awaitTransfers waits until the instance has answered 200 more transfers.
func (at *teller) awaitTransfers() {
	at.t.Helper()
	goal := at.transfers.Load() + 200
	at.until(at.t, func(context.Context) error {
		if done := at.transfers.Load(); done < goal {
			return fmt.Errorf("it has answered %d transfers, want %d", done, goal)
		}
		return nil
	})
}

// endLoad waits until the callers have their last answers. No call may have failed.
func (at *teller) endLoad() {
	at.ending.Store(true)
	require.NoError(at.t, at.callers.Wait())
}
