package view

import (
	"context"
	"strings"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/waltz"
)

// Mark is the high-water mark of one partition of the view, and the log that it belongs to.
type Mark struct {
	Partition waltz.Partition
	ID        waltz.ID
	LogID     string
}

// Letters tells which transactions the view has passed without applying them, and which are void.
type Letters struct {
	Open      int           // how many are neither applied nor discarded; above 0: the view is incomplete
	First     ledger.Origin // the first of these
	Discarded map[ledger.Origin]bool

	// Void has the transactions that an operator has declared void, as far as the view has read the log.
	Void map[ledger.Origin]bool
	// VoidApplied has those of them that the view had applied by then. Its tables are wrong.
	VoidApplied []ledger.Origin
}

// The error codes of the discarded letters that Waltz stores for void transactions.
const (
	codeVoid        = "void"
	codeVoidApplied = "void_applied"
)

// ReadMarks reads the high-water marks of the view's partitions, from a table of Waltz.
func ReadMarks(ctx context.Context, q Querier) (all []Mark, err error) {
	err = each(ctx, q, func(rows Rows) error {
		var m Mark
		err := rows.Scan(&m.Partition, &m.ID, &m.LogID)
		all = append(all, m)
		return err
	}, `SELECT m.partition, m.high_water_mark, m.log_id FROM waltz_high_water_marks m
WHERE m.name = ? AND m.version = 1 ORDER BY m.partition`, Name)
	return all, wrap(err, "read the view's marks")
}

// ReadLetters reads which transactions were not applied, from a table of Waltz.
func ReadLetters(ctx context.Context, q Querier) (l Letters, err error) {
	l.Discarded = map[ledger.Origin]bool{}
	l.Void = map[ledger.Origin]bool{}
	err = each(ctx, q, func(rows Rows) error {
		var o ledger.Origin
		var state, code string
		if err := rows.Scan(&o.Partition, &o.ID, &state, &code); err != nil {
			return err
		}
		if state == "discarded" {
			l.addDiscarded(o, code)
			return nil
		}
		if l.Open++; l.Open == 1 {
			l.First = o
		}
		return nil
	}, `SELECT d.partition, d.transaction_id, d.state, d.error_code FROM waltz_dead_letters d
WHERE d.name = ? AND d.version = 1 ORDER BY d.partition, d.transaction_id`, Name)
	return l, wrap(err, "read the view's dead letters")
}

func (l *Letters) addDiscarded(o ledger.Origin, code string) {
	switch {
	case code == codeVoidApplied:
		l.Void[o] = true
		l.VoidApplied = append(l.VoidApplied, o)
	case strings.HasPrefix(code, codeVoid): // a suffix says that the view has yet to reach the record
		l.Void[o] = true
	default:
		l.Discarded[o] = true
	}
}
