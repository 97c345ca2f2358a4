package pgstorage

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// replica is what this process has written under one version of a head.
type replica struct {
	version int64
	durable atomic.Int64 // the last ID that the database has acknowledged

	mu    sync.Mutex           // taken before the writer's
	state session.ReplicaState // includes queued records; its partition, identity and sessions never change
}

func newReplica(h head) *replica {
	r := &replica{version: h.version, state: h.ReplicaState}
	r.durable.Store(int64(h.Last))
	return r
}

// head returns a copy of the state.
func (r *replica) head() head {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := head{ReplicaState: r.state, version: r.version}
	h.Map = h.Map.Clone()
	return h
}

// compare returns an error unless the database has the replica's version, and the records up to durable.
func (r *replica) compare(message string, h head, durable txn.ID) error {
	switch {
	case h.Promised > r.state.Promised:
		return r.refusal(message, h, session.Fenced)
	case h.Promised < r.state.Promised || h.Installed < r.state.Installed || h.Last < durable:
		return fmt.Errorf("%w: partition %d had %d transactions in session %d, and now has %d in session %d",
			ErrLostCommits, h.Partition, durable+1, r.state.Installed, h.Last+1, h.Installed)
	case h.version != r.version:
		return r.refusal(message, h, session.Replaced)
	}
	return nil
}

func (r *replica) refusal(message string, h head, why session.Reason) error {
	return &session.RefusedError{
		Message: message, Reason: why, Partition: h.Partition, Session: r.state.Promised,
		Promised: h.Promised, Installed: h.Installed, Last: h.Last, LastStamp: h.LastStamp,
	}
}
