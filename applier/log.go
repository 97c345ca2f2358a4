package applier

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// Log is the part of a log that an applier needs. [FromClient] returns one for a
// client. Methods may be called concurrently.
type Log interface {
	// LogID returns the identity of the log. No two logs have the same.
	LogID() string
	// Partitions returns the number of partitions. It never changes.
	Partitions() int
	// HighWaterMark returns the last committed transaction of a partition. If the log
	// can't answer at the moment, it waits until ctx ends.
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	// Stamp returns the stamp of a committed transaction, or 0 if it is not known. It
	// waits like HighWaterMark.
	Stamp(ctx context.Context, p waltz.Partition, id waltz.ID) (waltz.Stamp, error)
	// Subscribe starts a feed. It ends with Close or when ctx ends.
	Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error)
}

// FromClient returns the log of a client.
func FromClient(c *waltz.Client) Log { return clientLog{c} }

type clientLog struct{ *waltz.Client }

// Unwrap returns the client.
func (l clientLog) Unwrap() *waltz.Client { return l.Client }

// VoidSource implements [VoidSource].
func (l clientLog) VoidSource() Log { return l }

func (l clientLog) Stamp(ctx context.Context, p waltz.Partition, id waltz.ID) (waltz.Stamp, error) {
	for c, err := range l.Read(ctx, p, id, id) {
		if !errors.Is(err, waltz.ErrCorrupt) { // a view can go on after a damaged transaction
			return c.Stamp, err
		}
	}
	return 0, nil
}

func (l clientLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	s, err := l.Client.Subscribe(ctx, o)
	if err != nil {
		return nil, err
	}
	return s, nil
}
