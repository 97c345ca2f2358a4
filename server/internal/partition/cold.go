package partition

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// Cold gives a partition the transactions below its local start. Its methods may be called
// concurrently. Errors are *wire.Error, or the context's.
type Cold interface {
	// First returns the first transaction that can be read, at most start. Those below it are gone.
	First(p txn.Partition, start txn.ID) txn.ID
	// Holes returns further transactions that are gone.
	Holes() hole.List
	// Read is like [Session.Read]. It refuses records that are not of the history.
	Read(ctx context.Context, h History, first, last txn.ID, bytesMax int) (record.Frame, error)
	// At returns the first transaction up to last with timestamp t or later, or last + 1.
	At(ctx context.Context, h History, t txn.Timestamp, last txn.ID) (txn.ID, error)
}

// History identifies the log of a partition.
type History struct {
	Partition txn.Partition
	StampAt   func(txn.ID) txn.SessionID // the session map
}

func (p *Partition) history(s Session) History {
	return History{Partition: p.o.Partition, StampAt: s.StampAt}
}

// Start returns the local start. While the partition is not open, it returns the last known one.
func (p *Partition) Start() txn.ID {
	if s := p.session.Load(); s != nil {
		p.learnStart(s.Start())
	}
	return txn.ID(p.start.Load())
}

func (p *Partition) learnStart(start txn.ID) {
	for known := p.start.Load(); int64(start) > known; known = p.start.Load() {
		p.start.CompareAndSwap(known, int64(start))
	}
}

// IsCold reports whether a transaction is known to be below the local start. It takes no lock, and
// may not know yet of the last trim.
func (p *Partition) IsCold(id txn.ID) bool { return int64(id) < p.start.Load() }

// Bounds returns the first transaction that can be read, and the local start.
func (p *Partition) Bounds() (first, start txn.ID) {
	start = p.Start()
	if start == 0 {
		return 0, 0
	}
	return p.o.Cold.First(p.o.Partition, start), start
}

// CheckKept returns a refusal if the log has discarded a transaction.
func (p *Partition) CheckKept(id txn.ID) error {
	first, start := p.Bounds()
	if id >= start {
		return nil
	}
	if h, lost := p.o.Cold.Holes().At(p.o.Partition, id); lost {
		return HoleError(h)
	}
	if id < first {
		return p.discarded(first, "transaction "+id.String()+" is gone")
	}
	return nil
}

// HoleError returns the refusal of a read in a hole. All clients know its reason, and take it as final.
func HoleError(h hole.Range) *wire.Error {
	e := wire.Refuse(wire.Trimmed, "%s are lost from the archive: the log continues with transaction %d", h, h.Last+1)
	e.TransactionID = h.Last + 1
	return e
}

func (p *Partition) discarded(first txn.ID, what string) *wire.Error {
	e := wire.Refuse(wire.Trimmed, "%s: partition %d begins with transaction %d", what, p.o.Partition, first)
	e.TransactionID = first
	return e
}

// ColdStamp implements [feed.Log].
func (p *Partition) ColdStamp(id txn.ID) (txn.SessionID, bool) {
	s := p.session.Load()
	if s == nil || id >= s.Start() {
		return 0, false
	}
	stamp := s.StampAt(id)
	return stamp, stamp != 0 // else a salvage has lost it, and only the archive has it
}

// trimmedTo returns the local start if err says that a read began below it.
func trimmedTo(err error) (start txn.ID, trimmed bool) {
	if e, is := errors.AsType[*session.TrimmedError](err); is {
		return e.Start, true
	}
	return 0, false
}

// readCold is Read for a transaction below start.
func (p *Partition) readCold(ctx context.Context, s Session, start, first, last txn.ID, bytesMax int) (record.Frame, error) {
	p.learnStart(start)
	if err := p.CheckKept(first); err != nil {
		return nil, err
	}
	if ahead := p.o.Cold.Holes().Within(hole.Of(p.o.Partition, first+1, last)); len(ahead) > 0 {
		last = ahead[0].First - 1
	}
	return p.o.Cold.Read(ctx, p.history(s), first, min(last, start-1), bytesMax)
}

// atCold is At for a time that is not after that of the transaction at the local start.
func (p *Partition) atCold(ctx context.Context, s Session, t txn.Timestamp, start txn.ID) (txn.ID, error) {
	first := p.o.Cold.First(p.o.Partition, start)
	if first < start {
		id, err := p.o.Cold.At(ctx, p.history(s), t, start-1)
		if err != nil || first == 0 || id > first {
			return id, err
		}
	}
	return txn.None, p.discarded(first, "transactions of that time may be gone")
}
