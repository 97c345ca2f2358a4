package expiry

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/waltz"
)

// rest is what a mover knows about the rest of a partition's horizon after a restore.
type rest struct {
	known bool
	began time.Time // zero if the horizon does not rest
	next  waltz.ID  // no transaction before this one has begun the rest
}

// noteRestore finds out whether a restored log has no record of its own yet. If so, it warns of
// what may be lost, and learns when the rest of the horizon began.
func (m *mover) noteRestore(ctx context.Context, p waltz.Partition) (err error) {
	defer func() { m.rests[p].known = err == nil }()
	if m.isOfThisLog(m.Horizons.Horizon(p)) {
		return nil
	}
	end, err := m.catchUp(ctx, p)
	last := m.Horizons.Horizon(p)
	if err != nil || m.isOfThisLog(last) {
		return err
	}
	ancestors, err := m.Log.Ancestors(ctx)
	if err != nil || len(ancestors) == 0 {
		return err
	}
	parent := ancestors[len(ancestors)-1]
	if !parent.Moved {
		m.warnOfLoss(p, last, parent.RestoredAt)
	}
	if m.Held || last.Generation() == 0 {
		return nil
	}
	r := &m.rests[p]
	r.next = max(r.next, parent.Cuts[p]+1)
	if err := m.findRest(ctx, p, end); err != nil || !r.began.IsZero() {
		return err
	}
	return m.beginRest(ctx, p)
}

func (m *mover) isOfThisLog(r *horizon.Record) bool { return r != nil && r.Log == m.Log.LogID() }

// warnOfLoss warns if a record after the last one may have been appended before a restore.
func (m *mover) warnOfLoss(p waltz.Partition, last *horizon.Record, restoredAt time.Time) {
	const topic = "lost horizon"
	const harm = "a lost request that was first sent after that gets other IDs and effect keys when it is repeated"
	if last.Generation() == 0 {
		m.Logger.Once(topic, fmt.Sprint(p), "the restored log has no horizon of idempotency keys: "+
			"if RequestKeysFor was turned on before the restore, "+harm, "partition", p, "restored_at", restoredAt)
	} else if due := last.At.Add(m.period()); due.Before(restoredAt) {
		m.Logger.Once(topic, fmt.Sprint(p), "the restore may have lost a move of the horizon of idempotency keys: "+
			harm, "partition", p, "move_was_due", due)
	}
}

// findRest looks for the first probe that has begun the rest, up to a transaction.
func (m *mover) findRest(ctx context.Context, p waltz.Partition, end waltz.ID) error {
	r := &m.rests[p]
	o := waltz.SubscribeOptions{Partition: p, From: r.next, Headers: []waltz.Header{horizon.Header}}
	for b, err := range logscan.Batches(ctx, m.Log, o, end, 0) {
		if err != nil {
			return err
		}
		for i := range b.Transactions {
			c := &b.Transactions[i]
			var probe horizon.Rest
			if c.Header == horizon.Header && c.Key == "" && json.Unmarshal(c.Data, &probe) == nil && probe.Service == m.Service {
				r.began = probe.At
				if c.Time.After(probe.At) {
					r.began = c.Time
				}
				return nil
			}
		}
		r.next = b.HighWaterMark + 1
	}
	return nil
}

// beginRest records that the rest begins now, so that it outlasts this instance.
func (m *mover) beginRest(ctx context.Context, p waltz.Partition) error {
	if _, err := m.present(ctx, p); err != nil { // a time in the future would stop expiry until then
		return err
	}
	data, _ := json.Marshal(horizon.Rest{Service: m.Service, At: m.Now().UTC()}) // its types can't fail
	id, err := m.Log.Append(ctx, p, m.signed(data))
	if err != nil {
		return err
	}
	return m.findRest(ctx, p, id)
}
