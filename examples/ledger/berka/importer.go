package berka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// importer makes a transfer for each row. The rows of an account form a queue. Each row waits
// until the row before it is committed. Each row has an idempotency key. So if an import is killed,
// you can run it again to finish it.
type importer struct {
	*service.Service
	importFlags
	stderr io.Writer
	queues [][]Row

	imported, alreadyDone atomic.Int64
}

// queues returns one queue for each account, with its rows in the order of the file.
func queues(rows []Row) (all [][]Row) {
	place := map[ledger.Account]int{}
	for _, r := range rows {
		i, known := place[r.Account]
		if !known {
			i = len(all)
			place[r.Account] = i
			all = append(all, nil)
		}
		all[i] = append(all[i], r)
	}
	return all
}

func (i *importer) run(ctx context.Context, rows int) error {
	if err := i.CatchUp(ctx); err != nil { // then the view knows which rows are already imported
		return err
	}
	if err := i.foresee(ctx); err != nil {
		return err
	}
	p := command.StartProgress(i.stderr, "importing", rows, nil)
	defer p.Stop()
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(i.concurrency)
	for _, queue := range i.queues {
		g.Go(func() error { return i.account(gctx, queue, p) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return i.CatchUp(ctx)
}

// foresee returns an error if a row would overdraw its account, unless that is allowed. It runs
// before anything is imported. If another process takes money from the account later, the
// import stops at the first row that it can't book.
func (i *importer) foresee(ctx context.Context) error {
	if i.allowOverdraft {
		return nil
	}
	first, accounts := Row{}, 0
	for _, queue := range i.queues {
		var row Row
		found := false
		err := i.Retry(ctx, func() (err error) {
			row, found, err = i.overdraft(ctx, queue)
			return err
		})
		if err != nil {
			return err
		}
		if found {
			accounts++
			if first.Line == 0 || row.Line < first.Line {
				first = row
			}
		}
	}
	if accounts > 0 {
		return fmt.Errorf("line %d: account %d would go below zero, and so would %s accounts in all: nothing was imported; to allow it, use --allow-overdraft",
			first.Line, first.Account, command.Count(accounts))
	}
	return nil
}

// overdraft returns the first row that would take its account below zero. It ignores rows that
// are already imported. To find these, it looks up the keys of the rows. Each imported row is a
// transaction of the account, so overdraft stops looking when it has found as many rows as the
// account has transactions.
func (i *importer) overdraft(ctx context.Context, queue []Row) (row Row, found bool, err error) {
	p := i.Transfers.PartitionOf(queue[0].Account)
	var account view.Account
	doneMax := int64(1) // how many of the next rows can already be imported
	for n := range queue {
		row = queue[n]
		done := false
		if doneMax > 0 {
			err := i.View.Snapshot(ctx, p, rowKey(row), func(ctx context.Context, s view.Snapshot, at txcontext.State) (err error) {
				done = at.Done != waltz.None
				if n == 0 {
					account, _, err = view.FindAccount(ctx, s.Querier, row.Account)
					doneMax = account.Transactions + int64(at.Open)
				}
				return err
			})
			if err != nil {
				return row, false, err
			}
		}
		if done {
			doneMax--
			continue
		}
		account.BalanceMinor += row.Signed()
		if row.Debit() && account.BalanceMinor < 0 {
			return row, true, nil
		}
	}
	return row, false, nil
}

func rowKey(r Row) string { return "berka:" + strconv.FormatInt(r.TransID, 10) }

func (i *importer) account(ctx context.Context, queue []Row, p *command.Progress) error {
	for _, row := range queue {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		res, err := i.row(ctx, row)
		switch {
		case errors.Is(err, ledger.ErrOverdraft):
			return fmt.Errorf("line %d: account %d would go below zero, because others have used it meanwhile: the import has stopped; to allow it, run it again with --allow-overdraft", row.Line, row.Account)
		case errors.Is(err, txcontext.ErrVoid): // an operator has withdrawn the row, so it is not booked again
			i.alreadyDone.Add(1)
		case errors.Is(err, txcontext.ErrKeyReused):
			return fmt.Errorf("line %d: the ledger has another row with the ID %d: the import has stopped; give the rows of this file IDs of their own", row.Line, row.TransID)
		case err != nil:
			return fmt.Errorf("line %d: %w", row.Line, err)
		case res.AlreadyDone:
			i.alreadyDone.Add(1)
		default:
			i.imported.Add(1)
		}
		p.Done.Add(1)
	}
	return nil
}

// row books one row, and tries again while the database has trouble.
func (i *importer) row(ctx context.Context, r Row) (res txcontext.Result, err error) {
	err = i.Retry(ctx, func() error {
		res, err = i.book(ctx, r)
		return err
	})
	return res, err
}

func (i *importer) book(ctx context.Context, r Row) (txcontext.Result, error) {
	o := ledger.Order{
		Key: rowKey(r), AmountMinor: r.AmountMinor, Type: r.Type, BookedOn: r.Date,
	}
	var opts []txcontext.Option
	if !i.allowOverdraft { // the decision on the next row needs the new balance
		opts = append(opts, txcontext.WaitApplied())
	}
	if r.Debit() {
		o.From, o.AllowOverdraft = r.Account, i.allowOverdraft
		return i.Transfers.Withdraw(ctx, o, opts...)
	}
	o.To = r.Account
	return i.Transfers.Deposit(ctx, o, opts...)
}
