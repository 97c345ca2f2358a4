package waltz

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"
	"unicode/utf8"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz/internal/codec"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// attempt is one call of Append. It is used again for another call after it was
// answered, unless its caller has given up on it.
type attempt struct {
	monitor.Attempt
	request RequestID
	wake    chan struct{} // gets one token when the answer comes or the client closes
	turn    chan struct{} // holds one token, which a call of Resolve takes; nil until the caller gave up
	locks   []txn.Lock
	guess   txn.Point // its mark with the stamp that the client has chosen; zero if the caller gave one
}

func newAttempt() *attempt {
	a := &attempt{wake: make(chan struct{}, 1)}
	a.Shell = a
	return a
}

// bodyKeep is the largest body buffer that a used attempt keeps.
const bodyKeep = 64 << 10

// newRequestID returns 128 random bits. The generator is ChaCha8, seeded by the
// operating system.
func newRequestID() (id RequestID) {
	binary.LittleEndian.PutUint64(id[:8], rand.Uint64())
	binary.LittleEndian.PutUint64(id[8:], rand.Uint64())
	return id
}

// requestIDOf returns the request ID of a transaction that has a Request. It includes Unseen, because a
// server looks for an earlier sending only from there on. Repeats may come from any version, so it never changes.
func requestIDOf(tx *Transaction) RequestID {
	var room [64]byte
	sum := sha256.Sum256(append(binary.BigEndian.AppendUint64(room[:0], uint64(tx.Unseen)), tx.Request...))
	return RequestID(sum[:len(RequestID{})])
}

// Append appends a transaction to a partition. It waits until the transaction is
// durable, and returns its ID.
//
// If the log can't take the transaction at the moment, Append sends it again until
// ctx ends. For example, a connection has broken, the partition is moving to another
// server, or the storages are full. The transaction still commits at most once (I4).
// Transactions that are appended concurrently may be committed in any order.
//
// The errors are (I8):
//
//   - [*LockConflictError], [*StaleError]: the transaction was computed from stale
//     state. Nothing was written. Compute it again from a newer state.
//   - [ErrDiverged]: it was computed from transactions that the log has lost. Nothing was
//     written. Discard that state. See [Transaction.Stamp].
//   - [ErrTooLarge], [ErrTooManyLocks], [ErrInvalid], [ErrNoPartition],
//     [ErrOtherCluster], [ErrClosed]: the call was wrong. Nothing was written.
//   - [ErrCorrupt]: the partition is closed because it is damaged. Nothing was
//     written.
//   - [*UnknownError]: ctx ended, or the client was closed, before the answer came.
//     The transaction may be committed. [Client.Resolve] finds out. It also comes
//     at once if an answer was lost, and the server can't tell what happened. If it wraps
//     [ErrCorrupt], the log is damaged where the transaction may have been committed.
//   - Any other error: ctx ended before anything could be committed. The error wraps
//     ctx's error.
func (c *Client) Append(ctx context.Context, p Partition, tx Transaction) (ID, error) {
	hook := c.opts.Hooks.Appended
	if hook == nil {
		return c.append(ctx, p, &tx)
	}
	start := time.Now()
	id, err := c.append(ctx, p, &tx)
	hook(p, time.Since(start), err)
	return id, err
}

func (c *Client) append(ctx context.Context, p Partition, tx *Transaction) (ID, error) {
	if err := ctx.Err(); err != nil {
		return None, notCommitted(p, err, nil)
	}
	if err := c.checkTransaction(p, tx); err != nil {
		return None, err
	}
	a := c.calls.Get().(*attempt)
	if err := c.encode(a, p, tx, nil); err != nil {
		return None, err
	}
	if err := c.submit(a); err != nil {
		return None, err
	}
	return c.await(ctx, a)
}

// checkTransaction refuses what every server would refuse.
func (c *Client) checkTransaction(p Partition, tx *Transaction) error {
	limits := &c.cluster.limits
	switch {
	case p < 0 || int(p) >= c.cluster.partitions:
		return noPartition(p, c.cluster.partitions)
	case limits.DataBytesMax > 0 && int64(len(tx.Data)) > limits.DataBytesMax:
		return fmt.Errorf("%w: data has %d bytes, the log takes %d", ErrTooLarge, len(tx.Data), limits.DataBytesMax)
	case limits.LocksMax > 0 && len(tx.Locks) > limits.LocksMax:
		return fmt.Errorf("%w: it takes %d, the log takes %d", ErrTooManyLocks, len(tx.Locks), limits.LocksMax)
	case len(tx.Key) > keyMax:
		return fmt.Errorf("%w has %d bytes, want at most %d", ErrInvalidKey, len(tx.Key), keyMax)
	case !utf8.ValidString(tx.Key): // the server could not read the message, and would end the stream of all appends
		return fmt.Errorf("%w is not UTF-8", ErrInvalidKey)
	case tx.Unseen < 0:
		return fmt.Errorf("%w: Unseen is %d, want 0 or the ID of a transaction", ErrInvalid, tx.Unseen)
	}
	return nil
}

const (
	keyMax = 255
	// messageOverhead is an upper bound of what a message with one transaction has in
	// addition to the transaction's body.
	messageOverhead = codec.Framing + 11 + 256
)

func (c *Client) encode(a *attempt, p Partition, tx *Transaction, after []txn.After) (err error) {
	if a.locks, err = hashLocks(a.locks[:0], tx.Locks); err != nil {
		return err
	}
	a.Partition = p
	if tx.Request != "" {
		// Anybody may have sent it before, so it may be anywhere above what its view has applied (I4).
		a.request, a.SentMark = requestIDOf(tx), tx.Unseen-1
	} else {
		// The transaction's ID will be above what is known to be committed now, and above
		// what its view has applied.
		a.request, a.SentMark = newRequestID(), max(ID(c.known[p].Load()), tx.Unseen-1)
	}
	a.Unsure = tx.repeatable()
	if mark, once := tx.once(); once {
		a.SentMark = mark
	}
	if tx.Once && tx.Request != "" {
		a.locks = appendRequestLocks(a.locks, tx.Request)
	}
	seen := txn.Point{ID: tx.Unseen - 1, Stamp: tx.Stamp}
	if tx.Newest > 0 || tx.Stamp != 0 { // only the stamp tells Newest 0 from the default
		seen.ID = max(seen.ID, tx.Newest)
	}
	a.guess = txn.Point{}
	if mark := seen.ID; tx.Stamp == 0 && mark != None {
		seen = c.watcher.seen[p].PointOf(mark)
		if len(after) == 0 { // otherwise a refusal may concern a base
			a.guess = txn.Point{ID: mark, Stamp: seen.Stamp}
		}
	}
	a.Body = codec.AppendBody(a.Body[:0], &codec.Transaction{
		Partition: p, Request: a.request, ClientHWM: tx.Unseen - 1, Seen: seen,
		Header: tx.Header, Locks: a.locks, Key: tx.Key, Data: tx.Data, After: after, Contender: tx.Contender,
	})
	if groupMax := c.cluster.limits.GroupBytesMax; groupMax > 0 && int64(len(a.Body)+messageOverhead) > groupMax {
		return fmt.Errorf("%w: with locks and key it has %d bytes, a message takes %d", ErrTooLarge, len(a.Body), groupMax-messageOverhead)
	}
	return nil
}

// submit adds an attempt to the monitor. It sends the attempt itself if nothing is on
// the way, and otherwise makes sure that another goroutine does.
func (c *Client) submit(a *attempt) error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return ErrClosed
	}
	c.monitor.Add(&a.Attempt)
	l := c.routes[a.Partition]
	mine := false
	switch {
	case l == nil:
		c.router.kick()
	case l.lane.Out() == 0 && !l.crowded && l.claimLocked():
		mine = true
	default:
		l.wakeSenderLocked()
	}
	c.mu.Unlock()
	if mine {
		l.pumpOnce()
	}
	return nil
}
