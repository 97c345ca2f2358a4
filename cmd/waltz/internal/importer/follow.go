package importer

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// The rows that were read and are not yet in the log count at most so many bytes. Then reading waits.
	queueBytesMax = 2 * chunkBytesMax

	// idleSearch is how often an idle follower reads what others have appended, so that a retention
	// does not trim the log beyond its mark.
	idleSearch = 10 * time.Second
)

// follower appends rows as they come. One goroutine reads them, and the other appends all that are queued.
type follower struct {
	*Import
	declare func(ctx context.Context, kinds ...string) error
	queue   chan row
	room    *semaphore.Weighted // bytes of the queue

	held                       int64 // rows that the log had at the start
	warnedShort, warnedRotated bool  // only the reading goroutine uses them
}

// Follow appends the rows of a file from [rowfile.Follow] as they come. Call it instead of Check and
// Append. Without an ID, it makes a new one. It calls declare before it appends rows of new kinds,
// and ends if that returns an error.
//
// It waits for a log that is down. ctx must be the context of the file, and stop must end it. After
// ctx has ended, the rows that were read have one more Timeout to reach the log. Follow returns nil
// if they do, or if a pipe has ended. At a bad row it appends those before it, and returns an error.
func (im *Import) Follow(ctx context.Context, stop func(), declare func(ctx context.Context, kinds ...string) error) error {
	if err := im.findStart(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // no row has been read
		}
		return err
	}
	im.begin(following, 0)
	f := &follower{Import: im, declare: declare, queue: make(chan row, messageRowsMax), room: semaphore.NewWeighted(queueBytesMax)}
	for _, p := range im.partitions {
		f.held += p.next + int64(len(p.ahead))
	}
	im.file.OnWait(f.atEnd)
	working, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	defer context.AfterFunc(ctx, func() {
		if retry.Sleep(working, im.o.Timeout) == nil {
			abort(fmt.Errorf("interrupted, and the log has not taken the last rows within --timeout %s", im.o.Timeout))
		}
	})()
	var reading sync.WaitGroup
	var readErr error
	reading.Go(func() {
		defer close(f.queue)
		readErr = f.readRows(working)
	})
	if err := f.appendRows(ctx, working); err != nil {
		abort(err)
		stop()
		reading.Wait()
		return err
	}
	reading.Wait()
	return readErr
}

// Followed returns how many rows Follow has read that the log is known to have.
func (im *Import) Followed() int64 { return im.followed.Load() }

// findStart finds out what the log has of the import. Of a new ID it has nothing.
func (im *Import) findStart(ctx context.Context) error {
	fresh := im.o.ID == ""
	if fresh {
		im.o.ID, im.named = "pipe-"+strings.ToLower(rand.Text()), true
	}
	im.locks = locksOf(im.o.ID)
	im.begin(searching, 0)
	return im.eachPartition(ctx, func(ctx context.Context, p *partition) (err error) {
		p.rows = math.MaxInt64
		if !fresh {
			return p.resume(ctx)
		}
		asking, cancel := im.withTimeout(ctx, 1)
		defer cancel()
		p.mark, err = im.log.HighWaterMark(asking, p.number)
		return err
	})
}

func (r *row) weight() int64 { return int64(min(len(r.Data)+len(r.Key)+rowOverhead, chunkBytesMax)) }

// readRows queues the rows of the file.
func (f *follower) readRows(ctx context.Context) error {
	for r, err := range f.read(ctx, f.o.Warn) {
		if errors.Is(err, rowfile.ErrStopped) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.file.Name(), err)
		}
		if err := f.room.Acquire(ctx, r.weight()); err != nil {
			return context.Cause(ctx)
		}
		r.Data = bytes.Clone(r.Data)
		f.total.Add(1)
		select {
		case f.queue <- r:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	f.atEnd(false)
	return nil
}

// atEnd warns if the end of the input is not what it seems. Too few rows are no error, because the
// file may be a copy that is still being written, or its last row may lack only the line end.
func (f *follower) atEnd(rotated bool) {
	if read := f.total.Load(); read < f.held && !f.warnedShort {
		f.warnedShort = true
		f.o.Warn(fmt.Sprintf("%s has fewer rows (%d) than the log has with the ID %q (%d), so nothing is appended unless it repeats those first. %s",
			f.file.Name(), read, f.o.ID, f.held, rowfile.AdviceRotated))
	}
	if rotated && !f.warnedRotated {
		f.warnedRotated = true
		f.o.Warn(f.file.Name() + " was rotated. Its writer may still use the old file, so that is followed until the new one has data")
	}
}

// appendRows appends the queued rows, until the queue is closed. running ends before ctx, with the stop.
func (f *follower) appendRows(running, ctx context.Context) error {
	idle := time.NewTicker(idleSearch)
	defer idle.Stop()
	for {
		select {
		case first, open := <-f.queue:
			if !open {
				return nil
			}
			if err := f.appendChunk(ctx, first); err != nil {
				return err
			}
		case <-idle.C:
			if err := f.eachPartition(running, func(ctx context.Context, p *partition) error { return p.search(ctx) }); lasting(err) {
				return err
			}
		}
	}
}

// appendChunk appends a row, and those that are queued after it.
func (f *follower) appendChunk(ctx context.Context, first row) error {
	c := make(chunk, len(f.partitions))
	var rows, size int64
	var kinds []string
	for r := first; ; r = <-f.queue {
		p := f.partitions[r.Partition]
		if err := p.compare(&r); err != nil {
			return err
		}
		if r.Ambiguous != nil && !p.has(r.number) {
			return fmt.Errorf("%s: %w\nfrom line %d on, the log may lack its rows", f.file.Name(), r.Ambiguous, first.Line)
		}
		if r.Kind != "" && !f.kinds[r.Kind] {
			f.kinds[r.Kind] = true
			kinds = append(kinds, r.Kind)
		}
		c[r.Partition] = append(c[r.Partition], r)
		rows++
		size += r.weight()
		if size >= chunkBytesMax || len(f.queue) == 0 {
			break
		}
	}
	if kinds != nil {
		if err := f.declare(ctx, kinds...); err != nil {
			return fmt.Errorf("%w\nfrom line %d on, the log may lack rows of %s", err, first.Line, f.file.Name())
		}
	}
	if err := f.insist(ctx, c); err != nil {
		return fmt.Errorf("%w\nfrom line %d on, the log may lack rows of %s", err, first.Line, f.file.Name())
	}
	f.followed.Add(rows)
	f.room.Release(size)
	return nil
}

// insist appends a chunk, and waits for a log that is down. The locks of the rows make it safe to try again.
func (f *follower) insist(ctx context.Context, c chunk) error {
	for failed := false; ; failed = true {
		err := f.eachPartition(ctx, func(ctx context.Context, p *partition) error { return p.append(ctx, c[p.number]) })
		switch {
		case err == nil && failed:
			f.o.Warn("the log takes rows again")
			return nil
		case err == nil || lasting(err):
			return err
		case !failed && ctx.Err() == nil:
			f.o.Warn(fmt.Sprint("waiting for the log, which takes no rows: ", err))
		}
		if err := retry.Sleep(ctx, pauseMax); err != nil {
			return err
		}
	}
}

// lasting reports whether waiting does not help against an error.
func lasting(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	return slices.ContainsFunc(final, is) || is(waltz.ErrTrimmed) || is(waltz.ErrDiverged) || is(errOtherImport)
}
