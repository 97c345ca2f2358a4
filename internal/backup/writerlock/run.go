package writerlock

import (
	"cmp"
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/waltz"
)

const releaseMax = 2 * time.Second

// Locker is a [Lock] or a [DatabaseLock].
type Locker interface {
	Acquire(ctx context.Context, s backup.Store, fits func() error) error
	Keep(ctx context.Context, s backup.Store, renewed func()) error
	Release(context.Context, backup.Store) error
	Guard(backup.Store) backup.Store
}

// Run runs a backup for as long as it keeps a lock that it has acquired.
func Run(ctx context.Context, l Locker, c *waltz.Client, s backup.Store, o backup.Options, renewed func()) (backup.Result, error) {
	held, cancel := context.WithCancel(ctx)
	lost := make(chan error, 1)
	go func() {
		defer cancel()
		lost <- l.Keep(held, s, renewed)
	}()
	result, err := backup.Run(held, c, l.Guard(s), o)
	cancel()
	if why := <-lost; o.Follow && ctx.Err() == nil {
		return result, cmp.Or(err, why)
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), releaseMax)
	defer stop()
	_ = l.Release(ctx, s) // otherwise the next start watches first
	return result, err
}
