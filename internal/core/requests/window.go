// Package requests remembers the request IDs of recent transactions, so that a
// request commits at most once, however often it is sent (I4). It does no I/O and
// has no clock.
//
// A window holds the request IDs of the latest transactions without a gap. So if a
// request is not in the window, it did not become a transaction above the *floor*.
// For transactions at or below the floor, only the log has the answer.
//
// Transaction IDs are dense, so the position of a request in the ring gives its
// ID. A transaction takes 16 bytes, plus 8 bytes for each slot of the index.
package requests

import (
	"encoding/binary"

	"github.com/waltz-log/waltz/internal/base/probe"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Window holds the recent request IDs of one partition. Use New to make one. It is
// not safe for concurrent use.
type Window struct {
	sizeMax int
	ring    []txn.RequestID // length is a power of two, or 0; ID i lies at i & (len-1)
	first   txn.ID          // oldest ID remembered
	next    txn.ID          // ID that the next Add gets
	index   probe.Index
}

// New returns an empty window for the last sizeMax transactions. sizeMax must be a
// power of two. next is the ID of the first transaction that will be added.
func New(sizeMax int, next txn.ID) *Window {
	return &Window{sizeMax: sizeMax, first: next, next: next}
}

// Floor returns the highest transaction ID that the window has forgotten, or None
// if it has forgotten nothing.
func (w *Window) Floor() txn.ID { return w.first - 1 }

// Next returns the ID of the transaction that the next call of Add adds.
func (w *Window) Next() txn.ID { return w.next }

// Bytes returns the size of the window in bytes.
func (w *Window) Bytes() int { return 16*len(w.ring) + w.index.Bytes() }

// Lookup returns the transaction that a request became. It finds only transactions
// above the floor.
func (w *Window) Lookup(r txn.RequestID) (txn.ID, bool) {
	s := w.find(r)
	if s < 0 {
		return txn.None, false
	}
	return w.idAt(w.index.At(s)), true
}

func (w *Window) find(r txn.RequestID) int {
	return w.index.Find(tag(r), func(pos uint32) bool { return w.ring[pos] == r })
}

func tag(r txn.RequestID) uint32 { return probe.Tag(binary.LittleEndian.Uint64(r[8:])) }

// idAt returns the ID of the transaction whose request is at a position.
func (w *Window) idAt(pos uint32) txn.ID {
	size := txn.ID(len(w.ring))
	return w.first + (txn.ID(pos)-w.first)&(size-1)
}

// Add records the request ID of the next transaction.
func (w *Window) Add(r txn.RequestID) {
	if n := int(w.next - w.first); n == w.sizeMax {
		w.forgetFirst()
	} else if n == len(w.ring) {
		w.grow()
	}
	pos := uint32(w.next & txn.ID(len(w.ring)-1))
	w.ring[pos] = r
	w.index.Insert(tag(r), pos)
	w.next++
}

func (w *Window) forgetFirst() {
	pos := uint32(w.first & txn.ID(len(w.ring)-1))
	t := tag(w.ring[pos])
	w.index.Remove(w.index.Find(t, func(p uint32) bool { return p == pos }))
	w.first++
}

func (w *Window) grow() {
	old := w.ring
	w.ring = make([]txn.RequestID, max(64, 2*len(old)))
	w.index = probe.Index{}
	for id := w.first; id < w.next; id++ {
		pos := uint32(id & txn.ID(len(w.ring)-1))
		w.ring[pos] = old[id&txn.ID(len(old)-1)]
		w.index.Insert(tag(w.ring[pos]), pos)
	}
}
