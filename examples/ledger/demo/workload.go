package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

const (
	accounts = 1_000
	clients  = 64
)

// workload is many clients that transfer money at the same time.
type workload struct {
	*service.Service
	transfers int
	random    *rand.Rand
	stderr    io.Writer

	base                         ledger.Account // the accounts of this run have the next numbers
	committed, crossing, retries atomic.Int64
	latencies                    *command.Latencies
	took                         time.Duration // until the tables showed every transfer
}

func (w *workload) run(ctx context.Context) error {
	highest, err := w.number(ctx, `SELECT coalesce(max(account_id), 0) FROM accounts`)
	if err != nil {
		return err
	}
	w.base = ledger.Account(highest)
	err = w.share(ctx, "opening accounts", accounts, func(ctx context.Context, i int) error {
		_, err := w.OpenAccount(ctx, w.base+ledger.Account(i+1), ledger.Opening{DepositMinor: 1000_00})
		return err
	})
	if err != nil {
		return err
	}

	plan := make([]ledger.Transfer, w.transfers)
	for i := range plan {
		plan[i] = w.draw()
	}
	began := time.Now()
	if err := w.share(ctx, "transferring", len(plan), func(ctx context.Context, i int) error { return w.transfer(ctx, i, plan[i]) }); err != nil {
		return err
	}
	for inTransit := int64(1); inTransit > 0 && err == nil; {
		inTransit, err = w.number(ctx, `SELECT count(*) FROM crossings WHERE step < 3`)
		time.Sleep(5 * time.Millisecond)
	}
	w.took = time.Since(began)
	return err
}

// draw returns a random transfer. One in five may cross partitions, and a few go to an account that does not exist.
func (w *workload) draw() ledger.Transfer {
	t := ledger.Transfer{From: w.drawAccount(), AmountMinor: 1 + w.random.Int64N(400_00)}
	anywhere := w.random.IntN(5) == 0
	for t.To == 0 || t.To == t.From || !anywhere && !w.together(t.From, t.To) {
		t.To = w.drawAccount()
	}
	if unknown := t.To + 1<<40; !w.together(t.From, unknown) && w.random.IntN(400) == 0 {
		t.To = unknown
	}
	return t
}

// drawAccount returns one of 40 busy accounts a fifth of the time.
func (w *workload) drawAccount() ledger.Account {
	if w.random.IntN(5) == 0 {
		return w.base + 1 + ledger.Account(w.random.IntN(40))
	}
	return w.base + 1 + ledger.Account(w.random.IntN(accounts))
}

func (w *workload) together(a, b ledger.Account) bool {
	return ledger.PartitionOf(w.Log, a) == ledger.PartitionOf(w.Log, b)
}

func (w *workload) transfer(ctx context.Context, i int, t ledger.Transfer) error {
	began := time.Now()
	done, err := w.Transfer(ctx, fmt.Sprint("demo-", i), t)
	if errors.Is(err, ledger.ErrFunds) {
		return nil
	}
	w.latencies.Add(time.Since(began))
	w.committed.Add(1)
	if done.Entry.Kind == ledger.KindOut {
		w.crossing.Add(1)
	}
	return err
}

func (w *workload) hooks() txcontext.Hooks {
	return txcontext.Hooks{Retried: func(waltz.Partition, error, time.Duration) { w.retries.Add(1) }}
}

// share lets the clients call do for each number below n.
func (w *workload) share(ctx context.Context, what string, n int, do func(context.Context, int) error) error {
	progress := command.Progress(w.stderr, what, n)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(clients)
	for i := range n {
		g.Go(func() error {
			defer progress()
			return do(ctx, i)
		})
	}
	return g.Wait()
}

// number returns the result of a query, once the tables show all of the log.
func (w *workload) number(ctx context.Context, query string) (n int64, _ error) {
	if err := w.CatchUp(ctx); err != nil {
		return 0, err
	}
	err := w.View.Snapshot(ctx, 0, "", func(ctx context.Context, t ledger.Tables, _ txcontext.State) error {
		_, err := t.Select(ctx, func(*struct{}) []any { return []any{&n} }, query)
		return err
	})
	return n, err
}
