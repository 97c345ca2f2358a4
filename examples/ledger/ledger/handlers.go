package ledger

import (
	"cmp"
	"context"
	"database/sql"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Tx is the SQL transaction of a handler, on any database.
type Tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Handlers returns the handlers for the function Open of a database's package, whose type of transaction is T.
func Handlers[T Tx](d migrations.Dialect) (all []applier.Handler[T]) {
	w := writer{bind(d, insertEntry), bind(d, insertPosting), bind(d, insertCrossing+onCrossingConflict[d])}
	for _, header := range Headers {
		for _, h := range []applier.Handler[Tx]{
			accounts.On(header, changeAccounts),
			debits.On(header, changeDebits),
			credits.On(header, changeCredits),
			applier.Unordered(applier.OnBatch(header, w.write)),
		} {
			all = append(all, applier.Handler[T](h))
		}
	}
	return append(all, applier.Handler[T](reversals.On(corrected, changeReversals)))
}

const (
	insertEntry    = `INSERT INTO entries (partition_no, id, kind, type, booked_on, memo, from_account, to_account, amount_minor) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`
	insertPosting  = `INSERT INTO postings (partition_no, id, account_id, booked_on, currency, amount_minor) VALUES ($1, $2, $3, $4, $5, $6)`
	insertCrossing = `INSERT INTO crossings (partition_no, id, step, reason) VALUES ($1, $2, $3, $4) `
)

// Steps numbers the steps of a transfer between partitions. Below 3, its money is in transit.
var Steps = map[Kind]int64{KindOut: 1, KindRefused: 2, KindReturned: 3, KindIn: 4}

// Each partition is applied at its own pace, so steps arrive in any order. The highest one counts.
var onCrossingConflict = map[migrations.Dialect]string{
	migrations.Postgres: `ON CONFLICT (partition_no, id) DO UPDATE SET step = greatest(crossings.step, excluded.step), reason = greatest(crossings.reason, excluded.reason)`,
	migrations.SQLite:   `ON CONFLICT (partition_no, id) DO UPDATE SET step = max(step, excluded.step), reason = max(reason, excluded.reason)`,
	migrations.MySQL:    `ON DUPLICATE KEY UPDATE step = greatest(step, VALUES(step)), reason = greatest(reason, VALUES(reason))`,
}

// writer has the statements for the tables that are no values.
type writer struct{ entry, posting, crossing string }

// write writes one table after the other, because Waltz joins consecutive INSERTs into one statement.
func (w writer) write(ctx context.Context, tx Tx, records []waltz.Record[Entry]) error {
	var entries, postings, crossings [][]any
	for _, r := range records {
		e, partition, id := r.Value, int64(r.Partition), int64(r.ID)
		entries = append(entries, []any{partition, id, string(e.Kind), e.Type, e.BookedOn, e.Memo, int64(e.From), int64(e.To), e.AmountMinor})
		for _, p := range e.Postings {
			postings = append(postings, []any{partition, id, int64(p.Account), e.BookedOn, p.Currency, p.Signed()})
		}
		if step := Steps[e.Kind]; step > 0 {
			origin := cmp.Or(e.Origin, &Position{r.Partition, r.ID})
			crossings = append(crossings, []any{int64(origin.Partition), int64(origin.ID), step, e.Reason})
		}
	}

	// Two partitions may write the same crossings at once. In the same order, they can't deadlock.
	slices.SortFunc(crossings, func(a, b []any) int {
		return cmp.Or(cmp.Compare(a[0].(int64), b[0].(int64)), cmp.Compare(a[1].(int64), b[1].(int64)))
	})
	if err := insert(ctx, tx, w.entry, entries); err != nil {
		return err
	}
	if err := insert(ctx, tx, w.posting, postings); err != nil {
		return err
	}
	return insert(ctx, tx, w.crossing, crossings)
}

func insert(ctx context.Context, tx Tx, statement string, rows [][]any) error {
	for _, row := range rows {
		if _, err := tx.ExecContext(ctx, statement, row...); err != nil {
			return err
		}
	}
	return nil
}
