package capturer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgcopy"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

const (
	blockedPause   = 100 * time.Millisecond // while a table is locked, or has writers that must end
	progressPeriod = 10 * time.Second       // of log output
	// debtMax keeps the log linear in the number of tables. A manifest describes them all, so a larger one is
	// appended for mere progress only after as many bytes of rows.
	debtMax = 16 << 10
)

// copier reads the unfinished copies of the manifest. It runs only between commits.
type copier struct {
	*recorder
	options *Options
	source  *pgsource.Source
	conn    *pgsource.Conn // its own, because a chunk may close it; nil if there is nothing to do

	// rows has the changes of the last chunks. They go to the log only after the read has released its lock, because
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

// step makes finished copies ready, and reads at most one chunk of each table. It returns when it wants to be called
// again, unless the stream moves earlier. That is zero if it only waits for the stream.
func (c *copier) step(ctx context.Context) (time.Time, error) {
	if c.merge.repairing || c.table(unfinished) == nil && len(c.jobs) == 0 {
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
	if c.unsettled() { // the chunk must see all that the stream has sent
		if err := c.settle(ctx); err != nil {
			return time.Time{}, err
		}
	}
	if c.merge.repairing {
		return time.Now(), nil
	}
	return time.Now(), c.advance(ctx)
}

// copying returns the table whose copy has a number, or nil.
func (c *copier) copying(number int64) *capture.Table {
	return c.table(func(t *capture.Table) bool { return t.Copy.Number == number && !t.Copy.Ready })
}

// tidy makes the jobs fit the manifest.
func (c *copier) tidy(ctx context.Context) {
	was := c.jobs
	c.jobs = map[int64]*job{}
	var troubles []string
	for i := range c.manifest.Tables {
		if t := &c.manifest.Tables[i]; unfinished(t) {
			c.jobs[t.Copy.Number] = cmp.Or(was[t.Copy.Number], &job{clear: !firstCopy(t) || t.Copy.Rows > 0})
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
		j := c.unread(t)
		if j == nil {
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

// unread returns the job of a table that has rows to read, or nil.
func (c *copier) unread(t *capture.Table) *job {
	if j := c.jobs[t.Copy.Number]; j != nil && j.end == 0 && c.passed >= t.Copy.From {
		return j
	}
	return nil
}

// advance reads and commits the next chunks. Small ones share a commit, because its look reads the catalog of
// all tables. If only a read fails, the stream continues.
func (c *copier) advance(ctx context.Context) error {
	began := time.Now()
	chunks := map[int64]pgcopy.Chunk{} // by the copy's number
	waited := false
	c.rows = c.rows[:0]
	for i := range c.manifest.Tables {
		t := &c.manifest.Tables[i]
		j := c.unread(t)
		if j == nil || j.retry.After(began) {
			continue
		}
		j.trouble = ""
		switch chunk, err := c.read(ctx, t, j); {
		case err != nil:
			c.hangUp(ctx)
			c.failed(t, j, err)
		case !j.clear:
			j.retry = time.Now().Add(blockedPause)
		default:
			chunks[t.Copy.Number] = chunk
			waited = waited || firstCopy(t) && t.Copy.Rows == 0 && t.Copy.From <= c.manifest.Unsent
		}
		if len(c.rows) > c.options.ChunkBytes/2 || time.Since(began) > c.options.Poll/4 {
			break
		}
	}
	if valid, err := c.validate(ctx); !valid || len(chunks) == 0 {
		return err
	}
	if err := c.write(ctx); err != nil {
		return err
	}
	if waited {
		c.manifest.Unsent = c.horizon // the writers for which the copy has waited have ended by then
	}
	c.end(false)
	if err := c.out.release(ctx); err != nil {
		return err
	}
	c.yieldTo = time.Now().Add(time.Since(began))
	return c.progress(ctx, chunks)
}

// validate looks at the catalog after a read. The rows are invalid if that begins a copy or a repair: they may
// lack a column, or come from a partition whose changes the decoder is going to skip.
func (c *copier) validate(ctx context.Context) (valid bool, err error) {
	copies, until := c.manifest.Counter, c.merge.until
	err = c.settle(ctx)
	return err == nil && c.manifest.Counter == copies && c.merge.until == until, err
}

// write adds c.rows to the open commit, and sets their horizon.
func (c *copier) write(ctx context.Context) (err error) {
	if c.horizon, err = pgcopy.FlushedHorizon(ctx, c.catalog.conn.Conn); err != nil {
		return err
	}
	return c.out.write(ctx, c.rows)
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

func (c *copier) connect(ctx context.Context) (err error) {
	if c.conn != nil && !c.conn.IsClosed() {
		return nil
	}
	if c.conn, err = c.source.Connect(ctx); err != nil {
		return err
	}
	return pgcopy.SameServer(ctx, c.conn.Conn, c.catalog.conn.Conn)
}

// read adds a chunk to c.rows, unless the job is not clear afterwards.
func (c *copier) read(ctx context.Context, t *capture.Table, j *job) (pgcopy.Chunk, error) {
	if err := c.connect(ctx); err != nil {
		return pgcopy.Chunk{}, err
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
	j.last.Cursor = t.Copy.Cursor
	return c.chunk(ctx, reads, j.last, capture.Change{Op: capture.Copied, Table: t.ID, Copy: t.Copy.Number})
}

// chunk adds a change to c.rows for each row of the chunk after last.
func (c *copier) chunk(ctx context.Context, reads *pgcopy.Table, last pgcopy.Chunk, change capture.Change) (pgcopy.Chunk, error) {
	rows := c.rows
	chunk, err := reads.Chunk(ctx, c.conn.PgConn(), last.Cursor, last.Next(c.options.ChunkBytes), func(cells []capture.Cell) error {
		change.Cells = cells
		rows = change.Append(rows)
		return nil
	})
	if err == nil {
		c.rows = rows
	}
	return chunk, err
}

func (c *copier) progress(ctx context.Context, chunks map[int64]pgcopy.Chunk) error {
	for i := range c.manifest.Tables {
		t := &c.manifest.Tables[i]
		chunk, read := chunks[t.Copy.Number]
		if !read {
			continue
		}
		j := c.jobs[t.Copy.Number]
		j.last = chunk
		j.retry = time.Time{}
		if chunk.Last {
			j.end = c.horizon
		}
		if chunk.Rows > 0 {
			t.Copy.Rows += int64(chunk.Rows)
			t.Copy.Cursor = chunk.Cursor
			c.board.copiedRows.Add(int64(chunk.Rows))
			c.report("a copy continues", t)
		}
	}
	if time.Since(c.recorded) < c.options.Poll/2 || c.out.debt > debtMax {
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
		} else if j.retry.IsZero() && c.out.debt > debtMax {
			return nil // they share a manifest with this one
		}
	}
	if len(finished) == 0 {
		return nil
	}
	c.end(false)
	if err := c.settle(ctx); err != nil || c.merge.repairing {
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
