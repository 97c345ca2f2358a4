package logdb

import (
	"context"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// presence keeps a process from acknowledging commits on a promoted standby while the former primary, which may still
// be running, shows that process or a former owner as present. Readers there would take the old end of the log for the current one.
//
// A failover usually takes longer than a presence lasts, so nobody waits.
type presence struct {
	mu      sync.Mutex
	renewed time.Time // the last call of [DB.NotePresence]
	until   time.Time // when the presence ends on the server of that time
	former  time.Time // when it ends on the primaries before that one
}

// NotePresence records that the database may show some process as present for some time from now.
func (db *DB) NotePresence(lasts time.Duration) {
	p := &db.presence
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	if db.client.Follower().Promoted().After(p.renewed) {
		p.former = p.until
	}
	p.renewed = now
	if until := now.Add(lasts); until.After(p.until) {
		p.until = until
	}
}

// awaitAbsence waits until no former primary shows this process as present.
func (db *DB) awaitAbsence(ctx context.Context) error {
	p := &db.presence
	p.mu.Lock()
	until := p.former
	if db.client.Follower().Promoted().After(p.renewed) {
		until = p.until
	}
	p.mu.Unlock()

	if left := time.Until(until); left > 0 {
		return retry.Sleep(ctx, left)
	}
	return nil
}
