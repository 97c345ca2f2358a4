package mysql

import (
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
)

// dumpDetector implements driver.DumpDetector. A dump drops, creates and fills one table after the
// other. So the sign of it is that the table of the marks gets another creation time, while the
// server keeps running. A replica has creation times of its own, and so has a server that was
// restored from files.
type dumpDetector struct {
	pool *sql.DB

	mu       sync.Mutex
	last     origin
	replaced time.Time // when the table was seen to be replaced; otherwise zero
}

var _ driver.DumpDetector = (*database)(nil)

// origin identifies the table of the marks.
type origin struct {
	server  string
	started int64  // when the server did, in seconds by its own clock
	created string // when the table was; "" if it is missing
}

// suspectFor is how long a replaced table counts as the sign of a dump. ALTER TABLE and OPTIMIZE
// TABLE replace it, too.
const suspectFor = time.Minute

// LoadingDump implements driver.DumpDetector.
func (d *dumpDetector) LoadingDump(ctx context.Context) (bool, error) {
	now, err := d.origin(ctx)
	if err != nil {
		return false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !now.sameServer(d.last):
		d.replaced = time.Time{}
	case now.created != d.last.created:
		d.replaced = time.Now()
	}
	d.last = now
	return time.Since(d.replaced) < suspectFor, nil
}

// sameServer allows for a second between the two queries from which started is computed.
func (o origin) sameServer(earlier origin) bool {
	return o.server == earlier.server && o.started <= earlier.started+1
}

const readOrigin = `SELECT concat_ws(' ', @@hostname, @@port, @@server_id, hex(database())), unix_timestamp(),
	coalesce((SELECT CAST(create_time AS CHAR) FROM information_schema.tables WHERE table_schema = database() AND table_name = 'waltz_high_water_marks'), '')`

func (d *dumpDetector) origin(ctx context.Context) (o origin, _ error) {
	c, err := connect(ctx, d.pool)
	if err != nil {
		return o, err
	}
	defer c.release(ctx)
	var name string
	var uptime, now int64
	if err := c.queryRow(ctx, "SHOW GLOBAL STATUS LIKE 'Uptime'", nil, &name, &uptime); err != nil {
		return o, err
	}
	err = c.queryRow(ctx, readOrigin, nil, &o.server, &now, &o.created)
	o.started = now - uptime
	return o, err
}
