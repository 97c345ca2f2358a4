package view

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

func postgresKind() *kind {
	return &kind{
		name: "postgres", framework: migrations.Postgres,
		form: "postgres://user:password@host:port/database", isURL: postgres.IsURL,
		check:   func(address string) error { return openable(postgres.OpenDB(address)) },
		prepare: func(string) error { return nil },
		openDB:  postgres.OpenDB, openReader: postgres.OpenDB, open: openPostgres, asks: func(db asker) Querier { return numbered(plain(db)) },
		isolation: sql.LevelRepeatableRead, missing: missingPostgres,
		// A table is empty for a snapshot that is older than its rewrite by a migration. The snapshot begins after the lock.
		lock: "LOCK TABLE waltz_high_water_marks, waltz_dead_letters, account, entry, posting, crossing IN ACCESS SHARE MODE",
	}
}

// missingPostgres reports whether err is undefined_table, undefined_column or
// invalid_schema_name.
func missingPostgres(err error) bool {
	e, is := errors.AsType[*pgconn.PgError](err)
	return is && slices.Contains([]string{"42P01", "42703", "3F000"}, e.Code)
}

// openable returns an error if a pool could not be opened. Opening a pool does not connect
// yet, so this only checks the address.
func openable(db *sql.DB, err error) error {
	if err == nil {
		err = db.Close()
	}
	return err
}

func openPostgres(ctx context.Context, k *kind, log applier.Log, address string, db *sql.DB, o applier.Options) (View, error) {
	v, err := postgres.OpenLog(ctx, log, address, o, handlers(writePostgres)...)
	if err != nil {
		return nil, err
	}
	return native[*postgres.Tx, *postgres.Snapshot]{v, k, db, askPostgres}, nil
}

func askPostgres(s *postgres.Snapshot) Querier {
	return numbered(func(ctx context.Context, query string, args ...any) (Rows, error) {
		rows, err := s.Query(ctx, query, args...)
		if err != nil {
			return nil, err
		}
		return pgRows{rows}, nil
	})
}

// numbered replaces the ? of a query by $1, $2 and so on, as PostgreSQL needs it.
func numbered(q Querier) Querier {
	return func(ctx context.Context, query string, args ...any) (Rows, error) {
		var text strings.Builder
		parts := strings.Split(query, "?")
		for i, part := range parts {
			if i > 0 {
				text.WriteString("$" + strconv.Itoa(i))
			}
			text.WriteString(part)
		}
		return q(ctx, text.String(), args...)
	}
}

type pgRows struct{ pgx.Rows }

// Columns implements Rows.
func (r pgRows) Columns() (names []string) {
	for _, f := range r.FieldDescriptions() {
		names = append(names, f.Name)
	}
	return names
}

// Close implements Rows.
func (r pgRows) Close() error {
	r.Rows.Close()
	return r.Err()
}

const (
	pgEntry = `INSERT INTO entry (partition_no, id, kind, type, booked_on, amount_minor, from_account, to_account, allow_overdraft)
SELECT * FROM unnest($1::integer[], $2::bigint[], $3::text[], $4::text[], $5::text[], $6::bigint[], $7::bigint[], $8::bigint[], $9::smallint[])`

	pgPosting = `INSERT INTO posting (account_id, id, booked_on, amount_minor)
SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::text[], $4::bigint[])`

	pgAccount = `INSERT INTO account AS a (account_id, partition_no, opened_on, closed_on, balance_minor, transactions)
SELECT n, p, o, nullif(c, ''), b, t FROM unnest($1::bigint[], $2::integer[], $3::text[], $4::text[], $5::bigint[], $6::bigint[]) AS u (n, p, o, c, b, t)
ON CONFLICT (account_id) DO UPDATE SET
    opened_on     = least(a.opened_on, excluded.opened_on),
    closed_on     = coalesce(excluded.closed_on, a.closed_on),
    balance_minor = a.balance_minor + excluded.balance_minor,
    transactions  = a.transactions + excluded.transactions`

	pgCrossing = `INSERT INTO crossing AS c (origin_partition, origin_id, from_account, to_account, amount_minor, booked_on, type, sent, credited, refused, returned, reason)
SELECT * FROM unnest($1::integer[], $2::bigint[], $3::bigint[], $4::bigint[], $5::bigint[], $6::text[], $7::text[],
    $8::smallint[], $9::smallint[], $10::smallint[], $11::smallint[], $12::text[])
ON CONFLICT (origin_partition, origin_id) DO UPDATE SET
    sent     = greatest(c.sent, excluded.sent),
    credited = greatest(c.credited, excluded.credited),
    refused  = greatest(c.refused, excluded.refused),
    returned = greatest(c.returned, excluded.returned),
    reason   = greatest(c.reason, excluded.reason)`
)

// writePostgres sends one statement for each table, and does not wait for the answers. The
// rows travel as arrays. So the text of a statement is always the same, and it is prepared
// only once.
func writePostgres(ctx context.Context, tx *postgres.Tx, records []waltz.Record[ledger.Entry], b *batch) error {
	if err := queueEntries(ctx, tx, records); err != nil {
		return err
	}
	if err := queuePostings(ctx, tx, b.postings); err != nil {
		return err
	}
	if err := queueAccounts(ctx, tx, b.sortedAccounts()); err != nil {
		return err
	}
	return queueCrossings(ctx, tx, b.sortedCrossings())
}

func queueEntries(ctx context.Context, tx *postgres.Tx, records []waltz.Record[ledger.Entry]) error {
	type row struct {
		Partition, ID         int64
		Kind, Type, BookedOn  string
		AmountMinor, From, To int64
		AllowOverdraft        int64
	}
	rows := make([]row, len(records))
	for i := range records {
		r, e := &records[i].Committed, &records[i].Value
		rows[i] = row{int64(r.Partition), int64(r.ID), string(e.Kind), e.Type, string(e.BookedOn), e.AmountMinor, int64(e.From), int64(e.To), flag(e.AllowOverdraft)}
	}
	return queueRows(ctx, tx, pgEntry, rows)
}

func queuePostings(ctx context.Context, tx *postgres.Tx, postings []postingRow) error {
	type row struct {
		Account, ID int64
		BookedOn    string
		AmountMinor int64
	}
	rows := make([]row, len(postings))
	for i, p := range postings {
		rows[i] = row{int64(p.account), int64(p.id), string(p.bookedOn), p.amountMinor}
	}
	return queueRows(ctx, tx, pgPosting, rows)
}

func queueAccounts(ctx context.Context, tx *postgres.Tx, accounts []*accountChange) error {
	type row struct {
		Account, Partition         int64
		OpenedOn, ClosedOn         string
		BalanceMinor, Transactions int64
	}
	rows := make([]row, len(accounts))
	for i, a := range accounts {
		rows[i] = row{int64(a.account), int64(a.partition), string(a.openedOn), string(a.closedOn), a.balanceMinor, a.transactions}
	}
	return queueRows(ctx, tx, pgAccount, rows)
}

func queueCrossings(ctx context.Context, tx *postgres.Tx, crossings []*crossingChange) error {
	type row struct {
		Partition, ID, From, To, AmountMinor int64
		BookedOn, Type                       string
		Sent, Credited, Refused, Returned    int64
		Reason                               string
	}
	rows := make([]row, len(crossings))
	for i, c := range crossings {
		rows[i] = row{
			int64(c.Partition), int64(c.ID), int64(c.From), int64(c.To), c.AmountMinor, string(c.BookedOn), c.Type,
			c.sent, c.credited, c.refused, c.returned, c.reason,
		}
	}
	return queueRows(ctx, tx, pgCrossing, rows)
}

// queueRows queues a statement that takes one array for each field of the rows, unless there is no row.
func queueRows[Row any](ctx context.Context, tx *postgres.Tx, statement string, rows []Row) error {
	if len(rows) == 0 {
		return nil
	}
	return tx.Queue(ctx, statement, postgres.Arrays(rows)...)
}
