package viewread

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// State says whether a view has the result of all transactions up to its marks, and follows the log.
type State string

// The states of a view.
const (
	Complete   State = "complete"
	Incomplete State = "incomplete" // it has rows, but lacks transactions, or is stopped or paused
	Broken     State = "broken"     // it has no rows
)

// Status says how far a view is, and how it is doing. Callers may share it, so nobody must change it.
type Status struct {
	Version int    // the active one
	LogID   string // of the log that it was made from
	// Marks has a high-water mark for each partition of that log: -1 before the first transaction, and
	// nil if the view does not apply the partition.
	Marks       []*txn.ID
	Stamps      []string // of the marks, in decimal; "0" if there is none
	DeadLetters int      // the open ones, with the transactions that are held behind them
	State       State
	Reason      string // why it is not complete; it has no values of rows
	// Stale says why a captured sink may lack changes of its source, even if it has all of its log. Otherwise it is "".
	Stale string
}

// Position is a transaction of a log.
type Position struct {
	Partition txn.Partition
	ID        txn.ID
}

// String returns the position as [ParsePositions] reads it.
func (p Position) String() string { return fmt.Sprintf("%d:%d", p.Partition, p.ID) }

// ParsePositions reads positions with commas between them, such as 0:4711,3:12. The ID -1 is the mark
// of an empty partition.
func ParsePositions(text string) ([]Position, error) {
	var all []Position
	for part := range strings.SplitSeq(text, ",") {
		left, right, _ := strings.Cut(part, ":")
		partition, err1 := strconv.ParseUint(left, 10, 31)
		id, err2 := strconv.ParseInt(right, 10, 64)
		if err1 != nil || err2 != nil || id < int64(txn.None) {
			return nil, refuse(ErrQuery, "%.40q is not a position: write the partition and the transaction's ID, such as 0:4711", part)
		}
		all = append(all, Position{txn.Partition(partition), txn.ID(id)})
	}
	return all, nil
}
