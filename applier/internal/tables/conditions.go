package tables

import (
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
)

// Parts of the steps and snapshots of SQLite and MySQL, for a row m of waltz_high_water_marks.
const (
	// IsRow selects the row. [WithRow] adds its arguments.
	IsRow = "m.number = ? AND m.name = ? AND m.version = ? AND m.partition = ?"
	// Unchanged selects the row if its epoch and letters are those that a step expects. [Expecting]
	// adds its arguments.
	Unchanged = "epoch = ? AND stamp >= 0 AND (NOT ? OR open_letters = 0 AND ? = 0 OR ? = (" + DigestUpTo + "?)) AND " + IsRow
)

// DigestUpTo reads the digest of the open letters of a row m, in every database. The last transaction
// that counts must follow.
const DigestUpTo = "SELECT " + digest.SQL + ` FROM waltz_dead_letters l
	WHERE l.name = m.name AND l.version = m.version AND l.partition = m.partition AND l.state <> 'discarded' AND l.transaction_id <= `

// isRow is [IsRow] for the statements of this package.
const isRow = `number = ? AND name = ? AND version = ? AND {partition} = ?`

// WithRow returns some arguments, followed by those of [IsRow].
func WithRow(r driver.Ref, first ...any) []any {
	return append(first, r.Number, r.Name, r.Version, int(r.Partition))
}

// Expecting returns some arguments, followed by those of [Unchanged].
func Expecting[Tx any](step *driver.Step[Tx], first ...any) []any {
	e := step.Expected
	args := append(first, step.Epoch, e.Compare, e.Digest, e.Digest, int64(e.Through))
	return WithRow(step.Ref, args...)
}
