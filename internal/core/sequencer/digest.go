package sequencer

import (
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Digest is what the sequencer remembers of a run of transactions.
type Digest struct {
	First txn.ID

	requests []txn.RequestID
	locks    []txn.LockHash // of all transactions, one after the other
	counts   []uint16       // the number of locks that each transaction took
	time     txn.Timestamp  // the highest
	stamp    txn.SessionID  // of the last transaction
}

// Len returns the number of transactions.
func (d *Digest) Len() int { return len(d.requests) }

// Add adds the records of a verified frame. They must follow those that are there, and need
// not have their data.
func (d *Digest) Add(frame record.Frame) {
	for r := range frame.Trusted() {
		d.requests = append(d.requests, r.Request)
		d.counts = append(d.counts, uint16(r.LockCount()))
		for i := range r.LockCount() {
			d.locks = append(d.locks, r.Lock(i))
		}
		d.time, d.stamp = max(d.time, r.Time), r.Stamp
	}
}
