package service

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// Position is the place of an event in the log.
type Position struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`   // a log that has lost events uses their IDs again
	Time      time.Time       `json:"time"` // of the commit, in UTC
}

func positionOf(c *waltz.Committed) Position { return Position{c.Partition, c.ID, c.Time} }

// String returns PARTITION:ID.
func (p Position) String() string { return fmt.Sprintf("%d:%d", p.Partition, p.ID) }

// Sequence returns a number that grows with each event of a partition, so that a receiver can drop older messages.
// It has gaps, and fits a number in JavaScript.
//
// Unlike the ID, it keeps growing after a restore or a lost tail, because it is the ID plus the time in microseconds.
// For that, the log's clock must have advanced since the loss, by a second for each million lost events.
func (p Position) Sequence() int64 { return p.Time.UnixMicro() + int64(p.ID) }

type positionKey struct{}

// PositionOf returns the position of an [Effect]'s cause, from the context of its call. For any other context, it
// returns the zero Position.
func PositionOf(ctx context.Context) Position {
	p, _ := ctx.Value(positionKey{}).(Position)
	return p
}

func withPosition(ctx context.Context, cause *waltz.Committed) context.Context {
	return context.WithValue(ctx, positionKey{}, positionOf(cause))
}
