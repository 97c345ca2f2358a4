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
	last := txn.None
	err := s.KeysIn(ctx, v, p, KeyRange{From: from, To: to, Limit: 1, Descending: true}, func(_ string, id txn.ID) { last = id })
	return last, err
}

// KeysIn is [Store.Keys] for one partition of a view.
func (s Store) KeysIn(ctx context.Context, v View, p txn.Partition, r KeyRange, found func(key string, id txn.ID)) error {
	number, exists, err := s.number(ctx, v, p)
	if err != nil || !exists {
		return err
	}
	r.Numbers = []Number{number}
	return s.Keys(ctx, r, found)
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
