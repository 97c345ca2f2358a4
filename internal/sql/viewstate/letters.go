package viewstate

import (
	"context"
	"strconv"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Letter is a transaction that a view lacks: a dead letter, or one that is held behind it.
type Letter struct {
	Partition txn.Partition
	ID        txn.ID
	Discarded bool
}

// EachLetter calls found for all letters of a view, in any order. found must not use the connection.
func (s Store) EachLetter(ctx context.Context, v View, found func(Letter)) error {
	const query = `SELECT {partition}, transaction_id, state FROM waltz_dead_letters WHERE name = ? AND version = ?`
	var partition, id int64
	var state string
	return s.each(ctx, LettersTable, query, []any{v.Name, v.Version}, []any{&partition, &id, &state}, func() {
		found(Letter{Partition: txn.Partition(partition), ID: txn.ID(id), Discarded: state == "discarded"})
	})
}

// OpenLetterIDs returns the first letters of a partition that are not discarded.
func (s Store) OpenLetterIDs(ctx context.Context, v View, p txn.Partition, limit int) (all []txn.ID, _ error) {
	query := `SELECT transaction_id FROM waltz_dead_letters WHERE name = ? AND version = ? AND {partition} = ? AND state <> 'discarded'
		ORDER BY transaction_id LIMIT ` + strconv.Itoa(limit)
	var id int64
	err := s.each(ctx, LettersTable, query, []any{v.Name, v.Version, int64(p)}, []any{&id}, func() { all = append(all, txn.ID(id)) })
	return all, err
}

// CountLetters returns the number of letters of a partition, in any state.
func (s Store) CountLetters(ctx context.Context, v View, p txn.Partition) (n int64, _ error) {
	const query = `SELECT count(*) FROM waltz_dead_letters WHERE name = ? AND version = ? AND {partition} = ?`
	err := s.each(ctx, LettersTable, query, []any{v.Name, v.Version, int64(p)}, []any{&n}, nil)
	return n, err
}

// NextLetter returns the first letter of a partition from an ID on, in any state, or txn.None.
func (s Store) NextLetter(ctx context.Context, v View, p txn.Partition, from txn.ID) (id txn.ID, _ error) {
	const query = `SELECT coalesce(min(transaction_id), -1) FROM waltz_dead_letters
		WHERE name = ? AND version = ? AND {partition} = ? AND transaction_id >= ?`
	err := s.each(ctx, LettersTable, query, []any{v.Name, v.Version, int64(p), int64(from)}, []any{(*int64)(&id)}, nil)
	return id, err
}

// Lacks returns how many open letters a view has in a partition above an ID, whose transactions
// another version of it has applied. first is the first of them, or 0. The letter of a hole stands for
// many transactions, so it counts unless the other version has crossed the same hole.
func (s Store) Lacks(ctx context.Context, v View, other int, p txn.Partition, above txn.ID) (n int64, first txn.ID, _ error) {
	const query = `SELECT count(*), coalesce(min(l.transaction_id), 0) FROM waltz_dead_letters l
		JOIN waltz_high_water_marks m ON m.name = l.name AND m.version = ? AND m.{partition} = l.{partition}
		WHERE l.name = ? AND l.version = ? AND l.{partition} = ? AND l.state <> 'discarded'
		AND l.transaction_id > ? AND (l.transaction_id <= m.high_water_mark OR l.error_code = 'hole')
		AND NOT EXISTS (SELECT 1 FROM waltz_dead_letters o
			WHERE o.name = m.name AND o.version = m.version AND o.{partition} = m.{partition} AND o.transaction_id = l.transaction_id
			AND (l.error_code <> 'hole' OR o.data = l.data))`
	args := []any{other, v.Name, v.Version, int64(p), int64(above)}
	err := s.each(ctx, LettersTable, query, args, []any{&n, (*int64)(&first)}, nil)
	return n, first, err
}
