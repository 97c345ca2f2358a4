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
