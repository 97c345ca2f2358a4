package viewstate

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// The error codes of the discarded letters of void transactions.
const (
	// CodeVoid means that the tables lack the transaction, as they should. It also begins the other codes.
	CodeVoid = "void"
	// CodeVoidApplied means that the tables had applied the transaction before it became void. They are wrong.
	CodeVoidApplied = "void_applied"
	// voidUntilPrefix begins the results of [CodeVoidUntil].
	voidUntilPrefix = "void until "
)

// CodeVoidUntil returns the code for a transaction that a view skips because of a record that it has yet to reach.
// There the code becomes [CodeVoid]. If it does not, the log has lost the record, and the tables are wrong.
func CodeVoidUntil(record txn.ID) string { return fmt.Sprint(voidUntilPrefix, int64(record)) }

// IsVoid reports whether the code of a discarded letter is that of a void transaction.
func IsVoid(code string) bool { return strings.HasPrefix(code, CodeVoid) }

// skippedAsVoid returns the void transactions whose records a view has met, and which its tables lack. It returns
// none if the user may not read the letters.
func (s Store) skippedAsVoid(ctx context.Context, v View) (map[txn.Partition][]txn.ID, error) {
	const query = `SELECT {partition}, transaction_id FROM waltz_dead_letters WHERE name = ? AND version = ? AND state = 'discarded' AND error_code = ?`

	return ifReadable(ctx, sqlcatalog.On(s.conn, s.dialect), LettersTable, func(ctx context.Context) (map[txn.Partition][]txn.ID, error) {
		all := map[txn.Partition][]txn.ID{}
		var p txn.Partition
		var id txn.ID
		err := s.each(ctx, LettersTable, query, []any{v.Name, v.Version, CodeVoid}, []any{&p, &id}, func() { all[p] = append(all[p], id) })
		return all, err
	})
}

// UnsettledVoid is a void transaction whose letter does not have [CodeVoid].
type UnsettledVoid struct {
	Partition txn.Partition
	ID        txn.ID
	Applied   bool   // it has [CodeVoidApplied]
	Record    txn.ID // otherwise: that of [CodeVoidUntil]
	Mark      txn.ID // of the partition, at the same moment
}

// UnsettledVoids returns such transactions of a view, in ascending order.
func (s Store) UnsettledVoids(ctx context.Context, v View) (all []UnsettledVoid, _ error) {
	const query = `SELECT l.{partition}, l.transaction_id, l.error_code, m.high_water_mark FROM waltz_dead_letters l
		JOIN waltz_high_water_marks m ON m.name = l.name AND m.version = l.version AND m.{partition} = l.{partition}
		WHERE l.name = ? AND l.version = ? AND l.state = 'discarded' AND l.error_code LIKE ? ORDER BY 1, 2`

	var u UnsettledVoid
	var code string
	err := s.each(ctx, LettersTable, query, []any{v.Name, v.Version, CodeVoid + "_%"}, []any{&u.Partition, &u.ID, &code, &u.Mark}, func() {
		record, _ := strconv.ParseInt(strings.TrimPrefix(code, voidUntilPrefix), 10, 64) // the other code has no number
		u.Applied = code == CodeVoidApplied
		u.Record = txn.ID(record)
		all = append(all, u)
	})
	return all, err
}

// EndAppliedVoids records that the tables no longer have some void transactions. It raises the epochs of their
// partitions, so that running instances notice. Call it in a transaction.
func (s Store) EndAppliedVoids(ctx context.Context, v View, all []UnsettledVoid) error {
	const (
		ofPartition = ` WHERE name = ? AND version = ? AND {partition} = ?`
		raise       = `UPDATE waltz_high_water_marks SET epoch = epoch + 1` + ofPartition
		settle      = `UPDATE waltz_dead_letters SET error_code = ?` + ofPartition + ` AND transaction_id = ? AND error_code = ?`
	)
	if err := s.LockMarks(ctx, v); err != nil {
		return err
	}

	for _, u := range all {
		if err := s.exec(ctx, MarksTable, raise, v.Name, v.Version, int64(u.Partition)); err != nil {
			return err
		}
		if err := s.exec(ctx, LettersTable, settle, CodeVoid, v.Name, v.Version, int64(u.Partition), int64(u.ID), CodeVoidApplied); err != nil {
			return err
		}
	}
	return nil
}

// FirstAppliedVoid returns the first transaction with [CodeVoidApplied], or nil.
func (s Store) FirstAppliedVoid(ctx context.Context, v View) (*UnsettledVoid, error) {
	all, err := s.UnsettledVoids(ctx, v)
	return xslices.FindPointer(all, func(u UnsettledVoid) bool { return u.Applied }), err
}
