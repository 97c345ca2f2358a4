package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// A message has at most so many rows, and ends with the row that passes so many bytes. A search
	// relies on messageRowsMax, so it must never get smaller.
	messageRowsMax  = 8192
	messageBytesMax = 1 << 20

	// A chunk ends with the row that passes so many bytes. One is read while another is appended.
	chunkBytesMax = 4 << 20
	rowOverhead   = 128 // what a row counts in a chunk, in addition to its data and key

	// The first and the longest pause after a message of which nothing was committed.
	pauseFirst, pauseMax = 5 * time.Millisecond, 250 * time.Millisecond
)

// chunk has the next rows of the file, for each partition.
type chunk [][]row

// Append appends the rows that the log lacks.
func (im *Import) Append(ctx context.Context) error {
	all, missing := im.Rows()
	if missing == 0 {
		return nil
	}
	im.begin(appending, all)
	chunks := make(chan chunk)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(chunks)
		return im.readChunks(ctx, chunks)
	})
	g.Go(func() error {
		for c := range chunks {
			if err := im.eachPartition(ctx, func(ctx context.Context, p *partition) error { return p.append(ctx, c[p.number]) }); err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

// readChunks reads the file again. It makes sure that these are the rows that were checked.
func (im *Import) readChunks(ctx context.Context, to chan<- chunk) error {
	next, size, left := make(chunk, len(im.partitions)), 0, im.total.Load()
	for r, err := range im.read(ctx, nil) {
		if _, is := errors.AsType[*rowfile.UnfinishedError](err); is {
			break
		}
		if err != nil {
			return fmt.Errorf("read %s again: %w", im.file.Name(), err)
		}
		if p := im.partitions[r.Partition]; r.number >= p.rows || r.number == p.rows-1 && r.chain != p.chain {
			return im.changed()
		}
		r.Data = bytes.Clone(r.Data)
		next[r.Partition] = append(next[r.Partition], r)
		size += len(r.Data) + len(r.Key) + rowOverhead
		if left--; size < chunkBytesMax && left > 0 {
			continue
		}
		select {
		case to <- next:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		full := next
		next, size = make(chunk, len(im.partitions)), 0
		for p := range next {
			next[p] = make([]row, 0, len(full[p]))
		}
	}
	if left > 0 {
		return im.changed()
	}
	return nil
}

// append returns when the log has the rows. It has all that are before them.
func (p *partition) append(ctx context.Context, rows []row) error {
	var trouble error
	pauses := retry.Backoff{Min: pauseFirst, Max: pauseMax}
	for moved, pause := time.Now(), time.Duration(0); ; pause = pauses.Next() {
		left := len(rows)
		for ; len(rows) > 0 && rows[0].number < p.next; rows = rows[1:] {
			if err := p.compare(&rows[0]); err != nil {
				return err
			}
		}
		p.im.done.Add(int64(left - len(rows)))
		switch {
		case len(rows) == 0:
			return nil
		case len(rows) < left:
			moved, pause = time.Now(), 0
			pauses.Reset()
		case time.Since(moved) > p.im.o.Timeout:
			return fmt.Errorf("line %d: gave up after --timeout %s: %w", rows[0].Line, p.im.o.Timeout, trouble)
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
		var err error
		if trouble, err = p.send(ctx, p.message(rows)); err != nil {
			return fmt.Errorf("line %d: %w", rows[0].Line, err)
		}
	}
}

// message returns the rows of the next message. It ends before a key comes again, because the log would
// refuse that row, and take those after it.
func (p *partition) message(rows []row) (message []*row) {
	keys, size := map[string]bool{}, 0
	for i := range rows[:min(len(rows), messageRowsMax)] {
		r := &rows[i]
		if keys[r.Key] || size >= messageBytesMax {
			break
		}
		if r.Key != "" {
			keys[r.Key] = true
		}
		if !p.has(r.number) {
			message, size = append(message, r), size+len(r.Data)
		}
	}
	return message
}

// final has the refusals against which a new message does not help.
var final = []error{waltz.ErrTooLarge, waltz.ErrTooManyLocks, waltz.ErrInvalid, waltz.ErrNoPartition, waltz.ErrOtherCluster, waltz.ErrCorrupt, waltz.ErrSealed, waltz.ErrClosed}

// send sends one message, and finds out what the log has then. trouble says why that is not all.
func (p *partition) send(ctx context.Context, rows []*row) (trouble, err error) {
	// A server may have stopped without closing its connections. That leaves time to ask its successor.
	sending, cancel := p.im.withTimeout(ctx, 2)
	ids, trouble := p.im.log.AppendBatch(sending, p.number, p.transactions(rows))
	cancel()
	if rows = rows[:len(ids)]; trouble == nil && ids[len(ids)-1] == p.mark+waltz.ID(len(ids)) { // nobody else has written
		for _, r := range rows {
			p.add(r.number)
		}
		p.mark = ids[len(ids)-1]
		p.im.appended.Add(int64(len(rows)))
		return nil, nil
	}
	if slices.ContainsFunc(final, func(err error) bool { return errors.Is(trouble, err) }) {
		return nil, trouble
	}
	err = p.search(ctx)
	_, conflict := errors.AsType[*waltz.LockConflictError](trouble)
	for i, r := range rows {
		if ids[i] != waltz.None || !conflict && p.has(r.number) { // the answer may be lost
			p.im.appended.Add(1)
		}
		if err == nil && conflict && r.number == p.next && len(p.ahead) > 0 {
			p.im.o.Warn(fmt.Sprintf("line %d comes after later rows, because another writer has used its key at the same moment", r.Line))
		}
	}
	return trouble, err
}

func (p *partition) transactions(rows []*row) []waltz.Transaction {
	names := &p.im.locks
	txs := make([]waltz.Transaction, len(rows))
	locks := make([][4]waltz.Lock, len(rows))
	bookkeeping := waltz.LockName(txn.BookkeepingLock).ID(0).Append()
	taken := 4
	if p.im.log.Limits().LocksMax == 3 { // the import works without the last lock
		taken = 3
	}
	for i, r := range rows {
		locks[i] = [...]waltz.Lock{names.member.ID(0).Append(), names.row.Int(r.number).Write(), names.hash.ID(r.chain).Append(), bookkeeping}
		txs[i] = waltz.Transaction{Header: r.Header, Key: r.Key, Data: r.Data, Locks: locks[i][:taken], Unseen: p.mark + 1}
	}
	return txs
}
