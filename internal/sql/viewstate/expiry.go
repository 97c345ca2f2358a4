package viewstate

import (
	"context"
	"strconv"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// LastKey returns the transaction with the greatest idempotency key between from and to in one
// partition of a view, or txn.None.
func (s Store) LastKey(ctx context.Context, v View, p txn.Partition, from, to string) (txn.ID, error) {
	const numberQuery = `SELECT number FROM waltz_high_water_marks WHERE name = ? AND version = ? AND {partition} = ?`
	r := KeyRange{From: from, To: to, Limit: 1, Descending: true}
	var number int64
	found := func() { r.Numbers = []Number{Number(number)} }
	if err := s.each(ctx, MarksTable, numberQuery, []any{v.Name, v.Version, int64(p)}, []any{&number}, found); err != nil {
		return txn.None, err
	}
	last := txn.None
	err := s.Keys(ctx, r, func(_ string, id txn.ID) { last = id })
	return last, err
}

// ExpireKeys deletes some idempotency keys of a partition with one statement.
func (s Store) ExpireKeys(ctx context.Context, n Number, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	args := xslices.Map(keys, s.key)
	remove := `DELETE FROM waltz_keys WHERE number = ` + strconv.FormatInt(int64(n), 10)
	return s.exec(ctx, KeysTable, remove+` AND business_key IN (`+list(len(keys))+`)`, args...)
}
