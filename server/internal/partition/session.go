package partition

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Session is a store session: the time during which this server owns the partition. All
// methods may be called concurrently.
type Session interface {
	// ID returns the stamp of the records that the session writes.
	ID() txn.SessionID
	// High is the last record that the log had when the session opened. It is committed, and
	// so are all before it. HighTime is its timestamp. If the log was empty, they are None and
	// 0. HighTime is also 0 if the record is damaged.
	High() txn.ID
	HighTime() txn.Timestamp
	// Start returns the local start. A read below it fails with a *session.TrimmedError.
	Start() txn.ID
	// StampAt returns the stamp of a committed record, also below the local start, or 0 for None.
	StampAt(id txn.ID) txn.SessionID
	// Append hands over the next records. last is the ID of the last one. Append blocks
	// only while the session's bounded queue is full. That takes long only if the session
	// is stalled. The frame must not change any more.
	Append(ctx context.Context, frame record.Frame, last txn.ID) error
	// Read returns whole, verified records: at least the first, at most up to last, and
	// about bytesMax bytes. If the first record is damaged, record.IsCorrupt is true for
	// the error. The error does not say how far the damage reaches.
	Read(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error)
	Reader
	// At returns the first committed transaction with timestamp t or later. If there is
	// none, it returns the end of the log. It looks only from the local start on.
	At(ctx context.Context, t txn.Timestamp) (txn.ID, error)
	// Confirm returns nil if no other session had opened when it was called. Then this
	// session knows everything that was committed by that time. Confirm waits while that
	// is unknown.
	Confirm(ctx context.Context) error
	// Stalled returns an error while full storages keep everything from being committed,
	// and nil otherwise. Reads go on. What was handed over is committed when there is
	// room.
	Stalled() error
	// Stalls returns a channel that is readable after Stalled has changed.
	Stalls() <-chan struct{}
	// Done returns a channel that is closed when the session has ended. Err then returns
	// why.
	Done() <-chan struct{}
	Err() error
	// Close ends the session. What was handed over before may still be committed.
	Close(ctx context.Context) error
}

// Reader reads the end of a log.
type Reader interface {
	// ReadWithoutData is like [Session.Read], but the records come without their data. There
	// may be fewer than fit into bytesMax.
	ReadWithoutData(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error)
}

// AheadFunc returns a way to read the log without a store session, and where it probably ends.
// What is read may still change: the first session tells whether it was right.
type AheadFunc func(ctx context.Context) (Reader, txn.ID, error)

// OpenFunc opens a store session. From then on, the session calls committed with the
// highest committed ID. The calls come in order, one at a time, and committed does not
// block.
type OpenFunc func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error)
