package viewstate

import (
	"context"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Key returns the first transaction with an idempotency key in one partition of a view, or txn.None.
func (s Store) Key(ctx context.Context, v View, p txn.Partition, key string) (txn.ID, error) {
	const query = `SELECT k.transaction_id FROM waltz_high_water_marks m JOIN waltz_keys k ON k.number = m.number
		WHERE m.name = ? AND m.version = ? AND m.{partition} = ? AND k.business_key = ?`
	id := txn.None
	err := s.each(ctx, KeysTable, query, []any{v.Name, v.Version, int64(p), s.key(key)}, []any{(*int64)(&id)}, nil)
	return id, err
}

// keysPage is how many keys EachKey reads from one snapshot. A start reads only the first page.
const keysPage = 2048

// EachKey calls each with every idempotency key of a partition, and has no query open meanwhile. snapshot must call
// its argument with a state that has all keys that the caller needs.
func EachKey(ctx context.Context, v View, p txn.Partition, each func(key string), snapshot func(read func(context.Context, Store) error) error) error {
	var page []string
	for after := ""; ctx.Err() == nil; after = page[len(page)-1] {
		err := snapshot(func(ctx context.Context, s Store) (err error) {
			page, err = s.KeysAfter(ctx, v, p, after, keysPage)
			return err
		})
		if err != nil {
			return err
		}
		for _, key := range page {
			each(key)
		}
		if len(page) < keysPage {
			return nil
		}
	}
	return context.Cause(ctx)
}

// KeysAfter returns up to limit idempotency keys of one partition that sort after a key, in byte order.
func (s Store) KeysAfter(ctx context.Context, v View, p txn.Partition, after string, limit int) (all []string, _ error) {
	number, _, err := s.number(ctx, v, p)
	if err != nil {
		return nil, err
	}
	query := `SELECT business_key FROM waltz_keys WHERE number = ? AND business_key > ? ORDER BY business_key LIMIT ` + strconv.Itoa(limit)
	var key []byte
	err = s.each(ctx, KeysTable, query, []any{int64(number), s.key(after)}, []any{&key}, func() { all = append(all, string(key)) })
	return all, err
}

// EstimateKeys returns the share of all idempotency keys that a partition with some high-water mark probably has.
func (s Store) EstimateKeys(ctx context.Context, mark txn.ID) (int64, error) {
	keys, err := sqlcatalog.On(s.conn, s.dialect).EstimateRows(ctx, KeysTable)
	if err != nil {
		return 0, err
	}

	var one, transactions int64
	err = s.each(ctx, MarksTable, `SELECT high_water_mark FROM waltz_high_water_marks`, nil, []any{&one}, func() { transactions += one + 1 })
	if err != nil {
		return 0, err
	}
	return int64(float64(keys) * float64(mark+1) / float64(max(transactions, 1))), nil
}

// KeyRange selects the idempotency keys from From to To, both included, in some partitions.
type KeyRange struct {
	Numbers  []Number // of the partitions' marks
	From, To string
	// With a Limit, the keys come in byte order, or with Descending in the opposite one. Without a
	// limit, they come in any order.
	Limit      int
	Descending bool
}

// Keys calls found for the keys in a range. found must not use the connection.
func (s Store) Keys(ctx context.Context, r KeyRange, found func(key string, id txn.ID)) error {
	if len(r.Numbers) == 0 {
		return nil
	}
	query := `SELECT business_key, transaction_id FROM waltz_keys WHERE ` + among(r.Numbers) + ` AND business_key BETWEEN ? AND ?`
	switch {
	case r.Limit > 0 && r.Descending:
		query += " ORDER BY business_key DESC LIMIT " + strconv.Itoa(r.Limit)
	case r.Limit > 0:
		query += " ORDER BY business_key LIMIT " + strconv.Itoa(r.Limit)
	}
	var key []byte
	var id int64
	return s.each(ctx, KeysTable, query, []any{s.key(r.From), s.key(r.To)}, []any{&key, &id}, func() { found(string(key), txn.ID(id)) })
}

// NumbersWithKeys returns those of some numbers that have a key between from and to, in ascending order.
func (s Store) NumbersWithKeys(ctx context.Context, numbers []Number, from, to string) ([]Number, error) {
	if len(numbers) == 0 {
		return nil, nil
	}
	query := `SELECT DISTINCT number FROM waltz_keys WHERE ` + among(numbers) + ` AND business_key BETWEEN ? AND ? ORDER BY number`
	var all []Number
	var number int64
	err := s.each(ctx, KeysTable, query, []any{s.key(from), s.key(to)}, []any{&number}, func() { all = append(all, Number(number)) })
	return all, err
}

// HasKeys returns those of some keys that any of the partitions has.
func (s Store) HasKeys(ctx context.Context, numbers []Number, keys []string) (map[string]bool, error) {
	found, err := s.FindKeys(ctx, numbers, keys)
	has := make(map[string]bool, len(found))
	for key := range found {
		has[key] = true
	}
	return has, err
}

// FindKeys is like HasKeys, and returns a transaction with each key.
func (s Store) FindKeys(ctx context.Context, numbers []Number, keys []string) (map[string]txn.ID, error) {
	has := map[string]txn.ID{}
	if len(numbers) == 0 || len(keys) == 0 {
		return has, nil
	}
	args := xslices.Map(keys, s.key)
	query := `SELECT business_key, transaction_id FROM waltz_keys WHERE ` + among(numbers) + ` AND business_key IN (` + list(len(keys)) + `)`
	var key []byte
	var id int64
	err := s.each(ctx, KeysTable, query, args, []any{&key, &id}, func() { has[string(key)] = txn.ID(id) })
	return has, err
}

// FindKeysIn is like FindKeys, for one partition of a view.
func (s Store) FindKeysIn(ctx context.Context, v View, p txn.Partition, keys []string) (map[string]txn.ID, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	number, _, err := s.number(ctx, v, p)
	if err != nil {
		return nil, err
	}
	return s.FindKeys(ctx, []Number{number}, keys)
}

// among returns the condition for some numbers. They are literals, because MySQL uses no range of an
// index behind a column that comes from a join.
func among(numbers []Number) string {
	all := xslices.Map(numbers, func(n Number) string { return strconv.FormatInt(int64(n), 10) })
	return "number IN (" + strings.Join(all, ",") + ")"
}

// key returns a key in the type of its column.
func (s Store) key(key string) any {
	if s.dialect == sqldialect.SQLite {
		return key
	}
	return []byte(key)
}
