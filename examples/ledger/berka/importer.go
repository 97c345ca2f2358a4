package berka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// importer books each row as a transfer with the bank's cash. A row's ID is its idempotency key, so a
// second run finishes an import that was killed.
type importer struct {
	*service.Service
	importFlags
	stderr  io.Writer
	rows    []row
	hasGaps bool // bad rows were skipped, so the file's balances can't be checked

	accounts [][]row  // the rows of each account, in the order of the file
	done     sync.Map // the IDs that the ledger has had before
	imported atomic.Int64
}

func (r row) key() string { return fmt.Sprint("berka:", r.id) }

func (i *importer) entry(r row) ledger.Entry {
	cash := ledger.Cash(ledger.PartitionOf(i.Log, r.account))
	e := ledger.Entry{Kind: ledger.KindTransfer, Type: r.kind, BookedOn: r.day, From: cash, To: r.account, AmountMinor: r.signedMinor}
	if r.signedMinor < 0 {
		e.From, e.To, e.AmountMinor, e.AllowOverdraft = r.account, cash, -r.signedMinor, i.allowOverdraft
	}
	e.Currency = ledger.HomeCurrency
	e.Postings = e.Move(e.From, e.To)
	return e
}

func (i *importer) run(ctx context.Context) error {
	places := map[ledger.Account]int{}
	for _, r := range i.rows {
		if _, known := places[r.account]; !known {
			places[r.account], i.accounts = len(i.accounts), append(i.accounts, nil)
		}
		i.accounts[places[r.account]] = append(i.accounts[places[r.account]], r)
	}
	if err := i.retry(ctx, i.foresee); err != nil {
		return fmt.Errorf("%w; nothing was imported", err)
	}

	progress := command.Progress(i.stderr, "importing", len(i.rows))
	err := i.each(ctx, i.accounts, func(ctx context.Context, rows []row) error {
		for _, r := range rows {
			if err := i.retry(ctx, func(ctx context.Context) error { return i.book(ctx, r) }); err != nil {
				return fmt.Errorf("line %d: %w; the import has stopped, and a second run continues it", r.line, err)
			}
			progress()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return i.retry(ctx, i.CatchUp)
}

func (i *importer) book(ctx context.Context, r row) error {
	if _, done := i.done.Load(r.id); done {
		return nil
	}
	receipt, err := i.Import(ctx, r.key(), i.entry(r))
	if err == nil && !receipt.Repeated {
		i.imported.Add(1)
	}
	return err
}

// foresee finds the rows that are imported already, and returns why one of the others would be refused.
func (i *importer) foresee(ctx context.Context) error {
	if err := i.CatchUp(ctx); err != nil || len(i.rows) == 0 {
		return err
	}
	byKey := map[string]row{}
	for _, r := range i.rows {
		byKey[r.key()] = r
	}
	for p := range waltz.Partition(i.Log.Partitions()) { // an ID with another account may be in any of them
		var known []row
		err := i.Applier.EachKey(ctx, p, func(key string) {
			if r, inFile := byKey[key]; inFile {
				known = append(known, r)
			}
		})
		if err != nil {
			return err
		}
		if err := i.each(ctx, known, func(ctx context.Context, r row) error { return i.compare(ctx, p, r) }); err != nil {
			return err
		}
	}

	lastDay := slices.MaxFunc(i.rows, func(a, b row) int { return cmp.Compare(a.day, b.day) }).day
	return i.each(ctx, i.accounts, func(ctx context.Context, rows []row) error { return i.checkAccount(ctx, rows, lastDay) })
}

// compare returns an error unless the entry with a row's key is that row. If it is void, the row is not booked again.
func (i *importer) compare(ctx context.Context, p waltz.Partition, r row) error {
	return i.View.Snapshot(ctx, p, r.key(), func(ctx context.Context, t ledger.Tables, at txcontext.State) error {
		found, err := t.Select(ctx, func(t *ledger.Transfer) []any { return []any{&t.From, &t.To, &t.AmountMinor, &t.Type, &t.BookedOn} },
			`SELECT from_account, to_account, amount_minor, type, booked_on FROM entries WHERE partition_no = $1 AND id = $2`, p, at.Done)
		if e := i.entry(r); len(found) > 0 && found[0] != (ledger.Transfer{From: e.From, To: e.To, AmountMinor: e.AmountMinor, Note: e.Note}) {
			return fmt.Errorf("line %d: the ledger has another row with the ID %d: give the rows of this file IDs of their own", r.line, r.id)
		}
		if err == nil && at.Done != waltz.None {
			i.done.Store(r.id, true)
		}
		return err
	})
}

func (i *importer) checkAccount(ctx context.Context, rows []row, lastDay string) error {
	var b ledger.Balance
	account := rows[0].account
	err := i.View.Snapshot(ctx, ledger.PartitionOf(i.Log, account), "", func(ctx context.Context, _ ledger.Tables, _ txcontext.State) (err error) {
		b, err = i.Balance(ctx, account)
		return err
	})
	if err != nil {
		return err
	}

	for _, r := range rows {
		if _, done := i.done.Load(r.id); done {
			b.Postings--
			continue
		}
		if b.ClosedOn != "" || b.OpenedOn != "" && b.Currency != ledger.HomeCurrency {
			return fmt.Errorf("line %d: account %d is closed, or has another currency than %s", r.line, account, ledger.HomeCurrency)
		}
		b.AvailableMinor += r.signedMinor
		if r.signedMinor < 0 && b.AvailableMinor < -b.OverdraftMinor && !b.Unlimited && !i.allowOverdraft {
			return fmt.Errorf("line %d: account %d would go below its limit: to allow that, use --allow-overdraft", r.line, account)
		}
	}
	if i.hasGaps {
		return nil
	}
	cutShort, err := checkBalances(rows, b.Postings <= 0, lastDay)
	if cutShort {
		fmt.Fprintf(i.stderr, "account %d: the file's balance on its last day includes a credit that the file lacks\n", account)
	}
	return err
}

// each calls do for all items, as concurrently as the flag allows.
func (i *importer) each[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(i.concurrency)
	for _, item := range items {
		g.Go(func() error { return do(ctx, item) })
	}
	return g.Wait()
}

// retry calls do again while the database has trouble that passes by itself.
func (i *importer) retry(ctx context.Context, do func(context.Context) error) error {
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		err := do(ctx)
		if fault, is := i.Fault(err); err != nil && !errors.Is(err, txcontext.ErrSchemaChanged) && (!is || !fault.Class.Transient()) {
			err = backoff.Permanent(err)
		}
		return struct{}{}, err
	})
	return backoff.LastError(err)
}
