package model

import (
	"context"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/waltz"
)

// Parsed is what follows from the data of a transaction alone. Nobody changes it.
type Parsed struct {
	Kind     *Kind // nil if the service skips it
	Value    any
	Found    shape.Found
	Entities []Change
	Writes   []Write
	Err      error // of the function that names the writes
}

// Parse decodes the data of a transaction, finds its fields, and calls the functions of its kind.
// After an error, the result has only the kind.
func (k *Kind) Parse(c *waltz.Committed) (*Parsed, error) {
	value, err := k.Decode(*c)
	if err != nil {
		return &Parsed{Kind: k}, err
	}
	p := k.Evaluate(value)
	if k.JSON {
		p.Found = k.Shape.Scan(c.Data)
	}
	return p, nil
}

// Evaluate calls the functions that say what a value of the kind changes.
func (k *Kind) Evaluate(value any) *Parsed {
	p := &Parsed{Kind: k, Value: value}
	if k.Changes != nil {
		p.Entities = k.Changes(value)
	}
	p.Writes, p.Err = k.writes(value, nil)
	return p
}

// Transaction is a committed transaction as a service understands it.
type Transaction struct {
	Committed waltz.Committed
	*Parsed
	Failed error // why it becomes a dead letter
	Fence  int   // the number of the service's fence when it was committed
	// Superseded says that a later release with the same tables has committed it, which may apply it in
	// another way.
	Superseded bool
	Own        bool // a version of this service has appended it, with the locks of its terms' indexes
	// Indexed reports whether the terms under which it was committed had an index. nil stands for all.
	Indexed func(*Index) bool

	Original *waltz.Committed // of a dead letter that is retried: the transaction as the log has it, or nil
}

// Locks returns the transaction with its locks, or nil if those are unknown. A dead letter does not store them.
func (t *Transaction) Locks() *waltz.Committed {
	if t.Committed.Stamp == 0 {
		return t.Original
	}
	return &t.Committed
}

// MustLock reports whether the transaction's writer had to take the locks of an index.
func (t *Transaction) MustLock(ix *Index) bool {
	return !t.Kind.Unlocked && (t.Indexed == nil || t.Indexed(ix))
}

// Position is the row of a partition's high-water mark.
type Position struct {
	Mark           waltz.ID
	Applied, Epoch int64
}

// Admission is the permission to apply a batch, within its SQL transaction.
type Admission struct {
	// Position is the row of the mark after its compare-and-set. It is zero if it was not read.
	Position Position
	// Watcher must see the batch's own SQL. It is nil if that needs no watching.
	Watcher Watcher
	// Rows must see the rows that the batch writes. It is nil if they need no watching.
	Rows RowWatcher
}

// RowWatcher finds out which transactions set the columns that were added to tables.
type RowWatcher interface {
	// Wrote is called for each write, with the new row.
	Wrote(id waltz.ID, of *Subject, row rowtype.Row)
	// Finish stores what was found, at the end of the batch.
	Finish(ctx context.Context, tx View) error
}

// Watcher finds out which tables the application's own SQL writes.
type Watcher interface {
	// Watch returns the handle for the SQL of a kind.
	Watch(tx View, h waltz.Header) View
	// Finish stores what was found, at the end of the batch.
	Finish(ctx context.Context, tx View) error
}
