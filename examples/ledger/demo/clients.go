package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/load"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// workload is the work of the demo: many clients that transfer money at the same time.
type workload struct {
	*service.Service
	seed      uint64
	transfers int
	stderr    io.Writer

	base     ledger.Account // the demo's accounts have the numbers after this one
	crossing int            // transfers between partitions
	returned int64
	took     time.Duration

	committed, declined, conflicts, retries atomic.Int64
	appended, applied                       *load.Latencies
}

func newWorkload(seed uint64, transfers int, stderr io.Writer) *workload {
	return &workload{seed: seed, transfers: transfers, stderr: stderr, appended: load.NewLatencies(), applied: load.NewLatencies()}
}

// hooks returns hooks that measure the clients' transfers.
func (d *workload) hooks() txcontext.Hooks {
	return txcontext.Hooks{
		Appended: func(_ waltz.Partition, took time.Duration, err error) {
			if err == nil {
				d.appended.Add(took)
			}
		},
		Retried: func(_ waltz.Partition, refusal error, _ time.Duration) {
			d.retries.Add(1)
			if _, is := errors.AsType[*waltz.LockConflictError](refusal); is {
				d.conflicts.Add(1)
			}
		},
		Applied: func(_ txcontext.Result, took time.Duration) { d.applied.Add(took) },
	}
}

// run opens the accounts, transfers, and waits until nothing is pending.
func (d *workload) run(ctx context.Context) error {
	if err := d.CatchUp(ctx); err != nil {
		return err
	}
	if err := d.openAccounts(ctx); err != nil {
		return fmt.Errorf("open accounts: %w", err)
	}
	d.appended.Reset()
	d.applied.Reset()
	d.conflicts.Store(0)
	d.retries.Store(0)
	if err := d.transfer(ctx); err != nil {
		return fmt.Errorf("transfer: %w", err)
	}
	if err := d.Relay.Drain(ctx, d.Partitions()); err != nil {
		return err
	}
	return d.countReturned(ctx)
}

func (d *workload) openAccounts(ctx context.Context) error {
	highest, err := view.HighestAccount(ctx, d.View.Ask())
	if err != nil {
		return err
	}
	d.base = highest
	p := command.StartProgress(d.stderr, "opening accounts", demoAccounts, nil)
	defer p.Stop()
	return d.clients(ctx, demoAccounts, func(ctx context.Context, i int) error {
		_, err := d.Transfers.Open(ctx, d.base+ledger.Account(i)+1, openingMinor, ledger.DateOf(time.Now()), txcontext.WaitApplied())
		p.Done.Add(1)
		return err
	})
}

func (d *workload) transfer(ctx context.Context) error {
	orders := plan(d.seed, d.transfers, d.base, d.Transfers.PartitionOf, ledger.DateOf(time.Now()))
	for _, o := range orders {
		if d.Transfers.PartitionOf(o.From) != d.Transfers.PartitionOf(o.To) {
			d.crossing++
		}
	}
	p := command.StartProgress(d.stderr, "transferring", len(orders), func() string {
		return fmt.Sprintf("%s conflicts, %s declined", command.Count(d.conflicts.Load()), command.Count(d.declined.Load()))
	})
	defer p.Stop()
	began := time.Now()
	err := d.clients(ctx, len(orders), func(ctx context.Context, i int) error {
		defer p.Done.Add(1)
		return d.one(ctx, orders[i])
	})
	d.took = time.Since(began)
	return err
}

func (d *workload) one(ctx context.Context, o ledger.Order) error {
	_, err := d.Transfers.Transfer(ctx, o, txcontext.WaitApplied())
	if errors.Is(err, ledger.ErrOverdraft) {
		d.declined.Add(1)
		return nil
	}
	if err == nil {
		d.committed.Add(1)
	}
	return err
}

// clients calls do once for each number from 0 to n-1. The demo's clients share the work, and
// each of them makes one call at a time.
func (d *workload) clients(ctx context.Context, n int, do func(context.Context, int) error) error {
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for range demoClients {
		g.Go(func() error {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if err := do(ctx, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

func (d *workload) countReturned(ctx context.Context) (err error) {
	d.returned, err = view.CountReturned(ctx, d.View.Ask())
	return err
}

func (d *workload) result() result {
	return result{
		Accounts: demoAccounts, Transfers: d.transfers,
		Committed: d.committed.Load(), Declined: d.declined.Load(),
		Conflicts: d.conflicts.Load(), Retries: d.retries.Load(),
		AppendP50Ms: d.appended.Ms(50), AppendP99Ms: d.appended.Ms(99),
		AppliedP50Ms: d.applied.Ms(50), AppliedP99Ms: d.applied.Ms(99),
		TxPerSec: float64(d.transfers) / d.took.Seconds(), Check: "ok",
	}
}
