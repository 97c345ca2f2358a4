package transferbench

import (
	"cmp"
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sqldb"
)

// age fills the tables with old accounts, transfers and keys. The log stays short. The keys lie
// evenly in the range of new ones. They are inserted in their order, which is much faster.
func (t *site) age(ctx context.Context) error {
	if err := t.fillAccounts(ctx); err != nil {
		return err
	}
	key := fmt.Sprintf(`concat(lpad(`+t.dialect.hex+`, 15, '0'), '0')`, fmt.Sprint("i * ", 1<<60/int64(t.Keys)))
	id := key
	tables := "accounts, transfers"
	if t.way.hasLog() {
		if err := t.fillKeys(ctx, key); err != nil {
			return err
		}
		tables += ", waltz_keys"
		id = fmt.Sprintf(t.dialect.uuid, key)
	}
	if t.program.tables != nil { // its IDs are those of the log
		id = fmt.Sprint("i - ", t.Keys)
	}
	if err := t.fill(ctx, "transfers", id+", 0, 1, 0", t.Keys); err != nil {
		return err
	}
	t.transfers.Add(int64(t.Keys))
	t.Progress(fmt.Sprintf("%s: analyzing %s", t.way, tables))
	return sqldb.Exec(ctx, t.address, t.dialect.analyze+tables)
}

func (t *site) fillAccounts(ctx context.Context) error {
	return t.fill(ctx, "accounts", fmt.Sprint("i, ", int64(deposit)), t.accounts)
}

// fillKeys makes one transfer, and stores old keys of the same form in the same partition. key is
// an expression for 16 hexadecimal digits.
func (t *site) fillKeys(ctx context.Context, key string) error {
	err := t.withFleet(ctx, 1, Relay, Case{}, func(ctx context.Context, b *fleet) error {
		return cmp.Or(t.transfer(ctx, b, Case{Accounts: 2}), b.CatchUp(ctx))
	})
	if err != nil {
		return err
	}
	var number, id int64
	var sample string
	const find = `SELECT number, business_key, transaction_id FROM waltz_keys WHERE length(business_key) = 16 OR business_key LIKE '%caller:%'`
	if err := t.db.QueryRowContext(ctx, find).Scan(&number, &sample, &id); err != nil {
		return fmt.Errorf("find the key of a transfer: %w", err)
	}
	if prefix := len(sample) - 24; prefix > 0 { // a caller's key ends with a hash of 18 bytes in base64url
		hash := fmt.Sprintf(t.dialect.base64, "rpad("+key+", 36, '0')")
		key = fmt.Sprintf(`concat('%s', replace(replace(%s, '+', '-'), '/', '_'))`, sample[:prefix], hash)
	}
	return t.fill(ctx, "waltz_keys", fmt.Sprintf("%d, "+t.dialect.bytes+", %d", number, key, id), t.Keys)
}

// filledAtOnce is the number of rows that one statement inserts.
const filledAtOnce = 250_000

// fill inserts n rows. values are their expressions, in which i counts from 0.
func (t *site) fill(ctx context.Context, table, values string, n int) error {
	for from := 0; from < n; from += filledAtOnce {
		if n > filledAtOnce && from%1_000_000 == 0 {
			t.Progress(fmt.Sprintf("%s: filling %s, %d of %d rows", t.way, table, from, n))
		}
		series := fmt.Sprintf(t.dialect.series, from, min(from+filledAtOnce, n)-1)
		if _, err := t.db.ExecContext(ctx, "INSERT INTO "+table+" SELECT "+values+" FROM "+series); err != nil {
			return err
		}
	}
	return nil
}
