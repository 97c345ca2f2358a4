package capturer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgcopy"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

const (
	blockedPause   = 100 * time.Millisecond // while a table is locked, or has writers that must end
	progressPeriod = 10 * time.Second       // of log output
)

// copier reads the unfinished copies of the manifest. It runs only between commits.
type copier struct {
	*recorder
	options *Options
	source  *pgsource.Source
	conn    *pgsource.Conn // its own, because a chunk may close it; nil if there is nothing to do

	// rows has the changes of the last chunk. They go to the log only after the read has released its lock, because
	// the application's migrations must not wait for the log.
	rows []byte

	jobs map[int64]*job // by the copy's number

	// The next chunk waits until the stream has reached the last one's horizon, but not longer than that one took.
	horizon capture.LSN
	yieldTo time.Time

	recorded time.Time // when the manifest last got the progress
	reported time.Time // when the log output did
}

// job is what a session knows of a copy, beyond the manifest.
type job struct {
	last    pgcopy.Chunk
	writers []string    // the transactions for which the first chunk waits
	clear   bool        // it does not wait for them any more
	end     capture.LSN // the horizon of the last chunk, or 0 if rows remain
	retry   time.Time
	trouble string
}

// step makes finished copies ready, and reads at most one chunk. It returns when it wants to be called
// again, unless the stream moves earlier. That is zero if it only waits for the stream.
func (c *copier) step(ctx context.Context) (time.Time, error) {
	if c.table(unfinished) == nil && len(c.jobs) == 0 {
		return time.Time{}, nil
	}
	if err := c.finish(ctx); err != nil {
		return time.Time{}, err
	}
	c.tidy(ctx)
	t, at := c.next()
	if t == nil || time.Now().Before(at) {
		return at, nil
	}
	number := t.Copy.Number
	if c.unsettled() { // the chunk must see all that the stream has sent
		if err := c.settle(ctx); err != nil {
			return time.Time{}, err
		}
	}
	if t = c.copying(number); t == nil {
		return time.Now(), nil
	}
	return time.Now(), c.advance(ctx, t)
}

// copying returns the table whose copy has a number, or nil.
func (c *copier) copying(number int64) *capture.Table {
	return c.table(func(t *capture.Table) bool { return t.Copy.Number == number && !t.Copy.Ready })
}

// tidy makes the jobs fit the manifest.
func (c *copier) tidy(ctx context.Context) {
	maps.DeleteFunc(c.jobs, func(number int64, _ *job) bool { return c.copying(number) == nil })
	var troubles []string
	for i := range c.manifest.Tables {
		if t := &c.manifest.Tables[i]; unfinished(t) {
			if c.jobs[t.Copy.Number] == nil {
				c.jobs[t.Copy.Number] = &job{clear: !firstCopy(t) || t.Copy.Rows > 0}
			}
			troubles = append(troubles, c.jobs[t.Copy.Number].trouble)
		}
	}
	if trouble := lines(troubles...); trouble != c.trouble {
		c.trouble = trouble
		c.show()
	}
	if len(c.jobs) == 0 {
		c.hangUp(ctx)
		c.rows = nil
	}
}

func (c *copier) hangUp(ctx context.Context) {
	if c.conn != nil {
		pgsource.HangUp(ctx, c.conn.PgConn())
		c.conn = nil
	}
}

// next returns the table whose chunk is due first, and when, or nil.
func (c *copier) next() (first *capture.Table, at time.Time) {
	earliest := time.Now()
	if c.passed < c.horizon && c.yieldTo.After(earliest) {
		earliest = c.yieldTo
	}
	for i := range c.manifest.Tables {
		t := &c.manifest.Tables[i]
		j := c.jobs[t.Copy.Number]
		if j == nil || j.end != 0 || c.passed < t.Copy.From {
			continue
		}
		due := earliest
		if j.retry.After(due) {
			due = j.retry
		}
		if first == nil || due.Before(at) {
			first = t
			at = due
		}
	}
	return first, at
}

// advance reads and commits a table's next chunk. If only the read fails, the stream continues.
func (c *copier) advance(ctx context.Context, t *capture.Table) error {
	number := t.Copy.Number
	j := c.jobs[number]
	began := time.Now()
	chunk, err := c.read(ctx, t, j)
	if err != nil {
		c.hangUp(ctx)
		c.failed(t, j, err)
		return c.settle(ctx) // DDL may be the cause
	}
	j.trouble = ""
	if !j.clear {
		j.retry = time.Now().Add(blockedPause)
		return nil
	}
	if err := c.out.write(ctx, c.rows); err != nil {
		return err
	}
	if c.horizon, err = pgcopy.FlushedHorizon(ctx, c.catalog.conn.Conn); err != nil {
		return err
	}
	if firstCopy(t) && t.Copy.Rows == 0 && t.Copy.From <= c.manifest.Unsent {
		c.manifest.Unsent = c.horizon // the writers for which the copy has waited have ended by then
	}
	c.end(false)
	if err := c.settle(ctx); err != nil {
		return err
	}
	c.yieldTo = time.Now().Add(time.Since(began))
	j.last = chunk
	if chunk.Last {
		j.end = c.horizon
	}
	if t = c.copying(number); t == nil || chunk.Rows == 0 {
		return nil
	}
	return c.progress(ctx, t, chunk)
}

func (c *copier) failed(t *capture.Table, j *job, err error) {
	if pgcopy.Locked(err) {
		j.retry = time.Now().Add(min(5*blockedPause, c.options.Poll))
		c.report("a copy waits for a lock on its table", t)
		return
	}
	j.retry = time.Now().Add(c.options.Poll)
	j.trouble = fmt.Sprintf("copy table %q: %v", t.TableName, err)
}

// read fills c.rows with a chunk, unless the job is not clear afterwards.
func (c *copier) read(ctx context.Context, t *capture.Table, j *job) (_ pgcopy.Chunk, err error) {
	if c.conn == nil || c.conn.IsClosed() {
		if c.conn, err = c.source.Connect(ctx); err != nil {
			return pgcopy.Chunk{}, err
		}
		if err := pgcopy.SameServer(ctx, c.conn.Conn, c.catalog.conn.Conn); err != nil {
			return pgcopy.Chunk{}, err
		}
	}
	reads := pgcopy.NewTable(t)
	if !j.clear {
		writers, err := reads.Writers(ctx, c.conn.Conn, j.writers)
		if err != nil {
			return pgcopy.Chunk{}, err
		}
		j.writers = writers
		if j.clear = len(writers) == 0; !j.clear {
			c.report("a copy waits for open transactions that have changed its table", t)
			return pgcopy.Chunk{}, nil
		}
	}
	change := capture.Change{Op: capture.Copied, Table: t.ID, Copy: t.Copy.Number}
	c.rows = c.rows[:0]
	return reads.Chunk(ctx, c.conn.PgConn(), t.Copy.Cursor, j.last.Next(c.options.ChunkBytes), func(cells []capture.Cell) error {
		change.Cells = cells
		c.rows = change.Append(c.rows)
		return nil
	})
}

func (c *copier) progress(ctx context.Context, t *capture.Table, chunk pgcopy.Chunk) error {
	t.Copy.Rows += int64(chunk.Rows)
	t.Copy.Cursor = chunk.Cursor
	c.board.copiedRows.Add(int64(chunk.Rows))
	c.report("a copy continues", t)
	if time.Since(c.recorded) < c.options.Poll/2 {
		c.show()
		return nil
	}
	c.recorded = time.Now()
	return c.record(ctx)
}

func (c *copier) report(message string, t *capture.Table) {
	if time.Since(c.reported) >= progressPeriod {
		c.reported = time.Now()
		c.board.logger.Info(message, "table", t.TableName.String(), "rows", t.Copy.Rows, "estimate", t.Copy.Estimate)
	}
}

// finish makes the copies ready whose last chunk the stream has passed.
func (c *copier) finish(ctx context.Context) error {
	var finished []int64
	for number, j := range c.jobs {
		if j.end != 0 && j.end <= c.passed {
			finished = append(finished, number)
		}
	}
	if len(finished) == 0 {
		return nil
	}
	c.end(false)
	if err := c.settle(ctx); err != nil {
		return err
	}
	slices.Sort(finished)
	for _, number := range finished {
		if t := c.copying(number); t != nil {
			t.Copy.Ready = true
			t.Copy.Cursor = nil
			c.board.logger.Info("a copy is ready", "table", t.TableName.String(), "rows", t.Copy.Rows)
		}
	}
	return c.record(ctx)
}
