package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// ErrOutdated means that an instance has ended, because a newer version of the service has a kind of
// transaction that this one would leave out of the tables.
var ErrOutdated = errors.New("a newer version of the service uses the database: start that version instead")

// guardedLog is a log whose feeds end with ErrOutdated before they pass over a new kind of transaction.
//
// A transaction of an unknown kind comes from another service, or from a newer version of this one. A
// version writes its kinds into the database before it appends anything. So if the database has no new
// kind after the transaction has arrived, it is safe to leave the transaction out.
type guardedLog struct {
	applier.Log
	s     *Service
	query string // for the kinds of a service
	told  sync.Once
}

func (l *guardedLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	feed, err := l.Log.Subscribe(ctx, o)
	if err != nil {
		return nil, err
	}
	return &guardedFeed{feed, l, waltz.None}, nil
}

type guardedFeed struct {
	driver.Feed
	log     *guardedLog
	checked waltz.ID // no transaction up to here has a new kind
}

func (f *guardedFeed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	b, err := f.Feed.Next(ctx, most)
	unknown := b.Omitted > 0 || slices.ContainsFunc(b.Transactions, func(c waltz.Committed) bool { return c.Skipped })
	if err != nil || !unknown || b.HighWaterMark <= f.checked {
		return b, err
	}
	if err := f.log.check(ctx, b.Partition); err != nil {
		return waltz.Batch{}, err
	}
	f.checked = b.Committed
	return b, nil
}

// check returns ErrOutdated if the database has a kind that this instance lacks. It waits while the
// database is away.
func (l *guardedLog) check(ctx context.Context, p waltz.Partition) error {
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval, pauses.MaxInterval = 10*time.Millisecond, time.Second
	unknown, err := backoff.Retry(ctx, func() (unknown []string, err error) {
		err = l.s.view.Snapshot(ctx, p, "", func(ctx context.Context, v View, _ txcontext.State) error {
			_, unknown, err = l.s.events.compare(v.Query(ctx, l.query, l.s.Name()))
			return err
		})
		if err != nil && !l.s.view.passes(err) {
			err = backoff.Permanent(err)
		}
		return unknown, err
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(0))
	if err != nil {
		return fmt.Errorf("read the kinds of transactions of service %s: %w", l.s.Name(), err)
	}
	if len(unknown) > 0 {
		return fmt.Errorf("this instance does not know the kind %q: %w", unknown[0], ErrOutdated)
	}
	l.told.Do(func() {
		l.s.logger.Info("the log has kinds of transactions that this service leaves out: that is right if they belong to other services, and wrong if a kind was renamed", "partition", p)
	})
	return nil
}
