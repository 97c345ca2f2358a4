package postgres

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/internal/guard"
)

// Aside implements driver.Database.
func (d *database) Aside(ctx context.Context, keep bool, work func(context.Context, *Tx) error) error {
	c, err := d.writers.Acquire(ctx)
	if err != nil {
		return markConnecting(err)
	}
	defer c.Release()
	s := d.session(c.Conn)
	err = s.begin(ctx, readCommitted)
	if err == nil && !keep {
		err = s.sendText(ctx, "SET LOCAL lock_timeout = 250")
	}
	if err == nil {
		h := &handle{s: s, ctx: ctx}
		h.g.Watcher = guard.WatcherOf(ctx)
		err = h.end(work(ctx, &Tx{h}))
		if err == nil {
			err = s.sendWriteChecks(ctx)
		}
		_ = s.sync() // s.failed has its error
	}
	if s.failed != nil && !errors.Is(err, s.failed) {
		err = errors.Join(s.failed, err)
	}
	if err == nil && keep {
		err = s.commit(ctx)
	}
	if err != nil {
		return s.abort(ctx, err)
	}
	if !keep {
		s.rollback(ctx)
	}
	return nil
}
