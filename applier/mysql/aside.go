package mysql

import "context"

// A timeout can't be set for one SQL transaction, so the connection gets its own back. One second is the shortest.
const (
	shortenLockWait = "SET @waltz_lock_wait = @@innodb_lock_wait_timeout, SESSION innodb_lock_wait_timeout = 1"
	restoreLockWait = "SET SESSION innodb_lock_wait_timeout = @waltz_lock_wait"
)

// Aside implements driver.Database.
func (d *database) Aside(ctx context.Context, keep bool, work func(context.Context, *Tx) error) error {
	c, err := connect(ctx, d.writes)
	if err != nil {
		return err
	}
	defer c.release(ctx)
	if !keep {
		if _, err := c.exec(ctx, shortenLockWait); err != nil {
			return err
		}
		defer func() {
			if _, err := c.exec(ctx, restoreLockWait); err != nil {
				c.discard()
			}
		}()
	}
	if err := c.begin(ctx, "START TRANSACTION"); err != nil {
		return err
	}
	tx := d.tx(ctx, c, nil)
	if err := tx.h.End(work(ctx, tx)); err != nil || !keep {
		return err
	}
	return c.commit(ctx)
}
