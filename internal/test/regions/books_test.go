//go:build regions

package regions

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
)

const (
	accounts = 24
	deposit  = 1_000_000_000 // so much that no transfer is declined
)

// caller pays from one account, in one site.
type caller struct {
	site  string
	payer int
}

type transfer struct {
	caller
	payee, amount int
	name          string // its idempotency key, which the tables keep as its type

	sent, acknowledged time.Time
	failures           int
}

func (t transfer) took() time.Duration { return t.acknowledged.Sub(t.sent) }

// books are what the customers know. They are kept from the answers alone.
type books struct {
	*fleet
	partitions map[int][]int // the accounts in each partition
	serial     atomic.Int64

	mu          sync.Mutex
	transfers   []transfer // those that were acknowledged
	lastFailure error
}

func (f *fleet) openAccounts() *books {
	b := &books{fleet: f, partitions: map[int][]int{}}
	for account := 1; account <= accounts; account++ {
		var opened struct{ Partition int }
		require.NoError(f.t, json.Unmarshal(f.openAccount("a", account, deposit), &opened))
		b.partitions[opened.Partition] = append(b.partitions[opened.Partition], account)
	}
	return b
}

func (f *fleet) openAccount(site string, account, amount int) []byte {
	return f.ask(site, fmt.Sprint("PUT /v1/accounts/", account), fmt.Sprintf(`{"deposit_minor":%d}`, amount))
}

// pay repeats one transfer until it is acknowledged. If the caller's site is cut off, it tries
// there once, and then sends the same key to the other site.
func (b *books) pay(ctx context.Context, c caller, payee int) {
	serial := int(b.serial.Add(1))
	t := transfer{caller: c, payee: payee, amount: serial, name: fmt.Sprint("T", serial), sent: time.Now()}
	body := fmt.Sprintf(`{"from":%d,"to":%d,"amount_minor":%d,"type":%q}`, t.payer, t.payee, t.amount, t.name)

	for site := c.site; ctx.Err() == nil; t.failures++ {
		_, err := b.call(ctx, b.in(site), "POST /v1/transfers", t.name, body)
		b.note(t, err)
		if err == nil {
			return
		}

		if b.net.isCut(site) {
			site = without(activeSites, site)[0]
		}
		retry.Sleep(ctx, 50*time.Millisecond)
	}
}

func (b *books) note(t transfer, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.lastFailure = err
		return
	}
	t.acknowledged = time.Now()
	b.transfers = append(b.transfers, t)
}

// acknowledged returns the acknowledged transfers that match.
func (b *books) acknowledged(match func(transfer) bool) []transfer {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.transfers), func(t transfer) bool { return !match(t) })
}

func (b *books) all() []transfer { return b.acknowledged(func(transfer) bool { return true }) }

func (b *books) failure() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lastFailure
}
