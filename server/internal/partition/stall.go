package partition

import (
	"errors"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// stall notes whether full storages keep the session from committing. If they do, cause
// is not nil. Then new attempts are refused at once, and nothing of them is written.
func (o *owner) stall(cause error) {
	was := o.stalled
	o.stalled = cause
	o.p.stalled.Store(cause != nil)
	switch {
	case cause == nil:
		o.patience = nil
		if was != nil {
			o.p.inbox.open()
		}
	case was == nil:
		o.p.keepOut(refusal(o.p.o.Partition, cause))
		o.reserved.Clear()
		o.patience = time.After(o.p.o.StallMax)
	}
}

// answerStalled answers what is in flight after the session has been stalled for a while.
// A disk may stay full for days, and callers should hear of it.
//
// The frames stay in flight, and are committed when there is room. So the reason is
// Unavailable. StorageFull would say that nothing was written, and the client would
// believe that its transaction never appears (I8). If the client sends it again, it is
// refused as StorageFull. When there is room, it gets the ID of the first sending (I4).
func (o *owner) answerStalled() {
	o.patience = nil
	o.giveUp("partition %d: storages are full; the transaction may still be committed: send it again: %v", o.p.o.Partition, o.stalled)
}

// refusal tells clients why nothing can be appended now.
func refusal(p txn.Partition, err error) *wire.Error {
	if errors.Is(err, session.ErrFull) || errors.Is(err, syscall.ENOSPC) { // the disk of a storage, or of the metadata
		return wire.Refuse(wire.StorageFull, "partition %d: %v", p, err)
	}
	return wire.Refuse(wire.Unavailable, "partition %d: %v", p, err)
}
