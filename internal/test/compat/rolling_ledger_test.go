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

// bank is the ledgers of both releases on one database, with the balances that their answers imply.
type bank struct {
	*fixture
	db string

	mu       sync.Mutex
	balances [accounts + 1]int // by account, from 1 on
}

// teller is an instance of the ledger, with callers that keep it busy.
type teller struct {
	*instance
	transfers atomic.Int64
	ending    atomic.Bool
	callers   errgroup.Group
}

// Instances of a program with transaction contexts are replaced under load, and then replaced again. In the end, each
// balance is exactly what the answered transfers give.
func rollLedgers(f *fixture) {
	f.serveLog()
	b := &bank{fixture: f, db: newDatabase(f.t, f.system)}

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
		awaitRows(f.t, leaving.daemon, b.db, fmt.Sprint("SELECT balance_minor FROM account WHERE account_id = ", account), strconv.Itoa(b.balances[account]))
	}
	leaving.stop(f.t)
	for _, r := range []release{last, checkout} {
		run(f.t, r.ledger(f.t), ledgerArgs(r, "check", f.log, b.db)...)
	}
}

func (b *bank) serve(r release) *teller {
	return &teller{instance: startInstance(b.t, r.ledger(b.t), ledgerArgs(r, "serve", b.log, b.db, "--request-max", "1m")...)}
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
