package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Heartbeat is what the writer of a backup says about itself in the head.
type Heartbeat struct {
	At time.Time `json:"at"`
	// Period is the time within which a head's recovery point has a new transaction. It is 0 without
	// [Options.Follow].
	Period time.Duration `json:"period_ns"`
	// Nearing says that the backup lacks transactions, but fewer than at the head before.
	Nearing  bool            `json:"nearing,omitempty"`
	Failures []retry.Failure `json:"failures,omitempty"`
	KeyState
}

// Outline is what a few small reads tell about a backup.
type Outline struct {
	State
	Heartbeat *Heartbeat               // nil from releases before 0.5.0
	Needs     *metadata.EarlierArchive // as in [Result]
	HasKeys   bool                     // it has keys of personal data, or should have
}

// ReadOutline reads a backup's head. Errors can be [ErrNoBackup] and a [*DamageError]. HasKeys is set even then.
func ReadOutline(ctx context.Context, s Store) (Outline, error) {
	head, err := getHead(ctx, s)
	keys, _ := s.List(ctx, KeysDir+"vault/", "", 1) // a backup without keys needs no right to list
	if err != nil {
		return Outline{HasKeys: len(keys) > 0}, err
	}
	end := chainEnd{position: named(head)}
	if end.Earlier != nil {
		end.base, _, err = lastCheckpoint(ctx, s, head.Checkpoints)
	}

	copiesKeys := head.Heartbeat != nil && head.Heartbeat.Keys
	return Outline{end.State, head.Heartbeat, end.Needs(), copiesKeys || len(keys) > 0}, err
}

// DecodeOutline is [ReadOutline] for the bytes of a head. The result has neither Needs nor HasKeys.
func DecodeOutline(head []byte) (Outline, error) {
	o, err := decode(head)
	if err == nil && o.State == nil {
		err = errors.New("does not say where the partitions end")
	}
	if err != nil {
		return Outline{}, fmt.Errorf("%s %w", headName, err)
	}
	return Outline{State: *o.State, Heartbeat: o.Heartbeat}, nil
}

// heartbeat returns the heartbeat for the head of a state.
func (c *copier) heartbeat(s *State) *Heartbeat {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lacks txn.ID
	for p, mark := range c.logEnds {
		lacks += max(0, mark-s.Ends[p].Last)
	}
	h := &Heartbeat{At: c.r.now().UTC(), Period: c.r.period, Failures: c.r.Board.Failures()}
	if c.r.KeyState != nil {
		h.KeyState = c.r.KeyState()
	}
	h.Nearing = lacks > 0 && (c.headAt.IsZero() || lacks < c.lacked)
	c.lacked = lacks
	return h
}

// choosePeriod returns [Heartbeat.Period]. A single repair keeps it, so that it does not hide that the
// following backup has stopped.
func (r *run) choosePeriod(ctx context.Context) time.Duration {
	if r.Follow {
		return quietRounds*r.tick() + 2*time.Duration(r.surveyEvery())*r.Interval
	}
	if r.Check {
		if head, err := get(ctx, r.store, headName); err == nil && head.Heartbeat != nil {
			return head.Heartbeat.Period
		}
	}
	return 0
}
