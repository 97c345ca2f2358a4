package mysql

import (
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/sql/primary"
)

// dumpDetector implements driver.Database. A dump drops, creates and fills one table after the
// other. So the sign of it is that the table of the marks gets another creation time, while the
// server keeps running. A replica has creation times of its own, and so has a server that was
// restored from files.
type dumpDetector struct {
	pool *sql.DB

	mu       sync.Mutex
	last     origin
	replaced time.Time // when the table was seen to be replaced; otherwise zero
}

// origin identifies the table of the marks.
type origin struct {
	server  primary.Server
	created string // when the table was created; "" if it is missing
}

// suspectFor is how long a replaced table counts as the sign of a dump. ALTER TABLE and OPTIMIZE
// TABLE replace it, too.
const suspectFor = time.Minute

// LoadingDump implements driver.Database.
func (d *dumpDetector) LoadingDump(ctx context.Context) (bool, error) {
	now, err := d.origin(ctx)
	if err != nil {
		return false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case now.server != d.last.server:
		d.replaced = time.Time{}
	case now.created != d.last.created:
		d.replaced = time.Now()
	}
	d.last = now
	return time.Since(d.replaced) < suspectFor, nil
}

const readCreated = `SELECT coalesce(CAST(max(create_time) AS CHAR), '') FROM information_schema.tables
WHERE table_schema = database() AND table_name = 'waltz_high_water_marks'`

func (d *dumpDetector) origin(ctx context.Context) (o origin, _ error) {
	c, err := connect(ctx, d.pool)
	if err != nil {
		return o, err
	}
	defer c.release(ctx)
	err = c.Raw(func(conn any) (err error) {
		o.server, err = identify(ctx, conn.(*lent).link)
		return err
	})
	if err != nil {
		return o, err
	}
	err = c.queryRow(ctx, readCreated, nil, &o.created)
	return o, err
}
