package viewstate

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Discarded reports whether a transaction is a letter that an operator has discarded.
func (s Store) Discarded(ctx context.Context, v View, p txn.Partition, id txn.ID) (bool, error) {
	const query = `SELECT state FROM waltz_dead_letters WHERE name = ? AND version = ? AND {partition} = ? AND transaction_id = ?`
	var state string
	err := s.each(ctx, LettersTable, query, []any{v.Name, v.Version, int64(p), int64(id)}, []any{&state}, nil)
	return state == "discarded", err
}

// Discard has the data of a discarded letter, and the operator's reason.
type Discard struct{ Data, Reason string }

// EachDiscard calls found for the discarded letters of a view. It sets only their partitions and IDs.
func (s Store) EachDiscard(ctx context.Context, v View, found func(Letter, Discard)) error {
	const query = `SELECT {partition}, transaction_id, data, reason FROM waltz_dead_letters WHERE name = ? AND version = ? AND state = 'discarded'`
	var l Letter
	var data []byte
	var reason string
	return s.each(ctx, LettersTable, query, []any{v.Name, v.Version}, []any{&l.Partition, &l.ID, &data, &reason}, func() { found(l, Discard{string(data), reason}) })
}

// SumDiscards calls found for each partition and kind of which a view has discarded letters.
func (s Store) SumDiscards(ctx context.Context, v View, found func(p txn.Partition, kind txn.Header, count, idSum int64)) error {
	const query = `SELECT {partition}, header, count(*), sum(transaction_id) FROM waltz_dead_letters
		WHERE name = ? AND version = ? AND state = 'discarded' GROUP BY {partition}, header ORDER BY 1, 2`
	var p, kind, count, idSum int64
	return s.each(ctx, LettersTable, query, []any{v.Name, v.Version}, []any{&p, &kind, &count, &idSum}, func() {
		found(txn.Partition(p), txn.Header(kind), count, idSum)
	})
}
