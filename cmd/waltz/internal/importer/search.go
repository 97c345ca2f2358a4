package importer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// locks has the names of an import's locks. The package comment explains them.
type locks struct{ member, row, hash waltz.LockName }

func locksOf(id string) locks {
	return locks{memberLock(id), waltz.LockName("waltz import row " + id), waltz.LockName("waltz import hash " + id)}
}

func memberLock(id string) waltz.LockName { return waltz.LockName("waltz import " + id) }

// partition is what the file has for a partition, and what the log has of it. One goroutine at a time
// uses it.
type partition struct {
	im     *Import
	number waltz.Partition

	rows  int64  // how many the file has
	chain uint64 // of the last one

	ambiguous *row // the last row that can be read in two ways, or nil

	mark  waltz.ID       // the log is known up to this transaction
	next  int64          // the first row that the log lacks
	ahead map[int64]bool // rows after next that it has, because next was refused for its key
	last  int64          // the row that was found last

	// The witness is the last row that both the file and the log have. Its hash lock tells whether
	// they agree up to there.
	witness    []uint64 // the hashes of its locks
	witnessRow int64    // -1 if there is nothing to compare
	// first has the locks of row 0, if the log has it. It tells a follower at once that it reads other rows.
	first []uint64
}

// missing returns how many rows of the file the log lacks.
func (p *partition) missing() int64 {
	n := max(0, p.rows-p.next)
	for row := range p.ahead {
		if row < p.rows {
			n--
		}
	}
	return n
}

func (p *partition) has(row int64) bool { return row < p.next || p.ahead[row] }

// add notes that the log has a row.
func (p *partition) add(row int64) {
	if row > p.next {
		if p.ahead == nil {
			p.ahead = map[int64]bool{}
		}
		p.ahead[row] = true
		return
	}
	for p.next++; p.ahead[p.next]; p.next++ {
		delete(p.ahead, p.next)
	}
}

// search reads the log from the mark to its end, without the data, and notes the import's rows.
func (p *partition) search(ctx context.Context) error {
	asking, cancel := p.im.withTimeout(ctx, 1)
	end, err := p.im.log.HighWaterMark(asking, p.number)
	if cancel(); err != nil || end <= p.mark {
		return err
	}
	return p.scan(ctx, p.mark, end, func(tx *waltz.Committed) error {
		if err := p.note(tx); err != nil {
			return err
		}
		p.mark = tx.ID
		return nil
	})
}

// scan passes the transactions after mark to take, without their data, at least up to end.
func (p *partition) scan(ctx context.Context, mark, end waltz.ID, take func(*waltz.Committed) error) error {
	feed, err := p.im.log.Subscribe(ctx, waltz.SubscribeOptions{Partition: p.number, From: mark + 1, HeadersOnly: true, BufferBytes: 1 << 20})
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }() // it never fails
	for mark < end {
		waiting, cancel := p.im.withTimeout(ctx, 1)
		batch, err := feed.Next(waiting, 0)
		cancel()
		if err != nil {
			return fmt.Errorf("read partition %d after transaction %d: %w", p.number, mark, err)
		}
		for i := range batch.Transactions {
			if err := take(&batch.Transactions[i]); err != nil {
				return err
			}
		}
		if p.im.phase.Load() == searching {
			p.im.done.Add(int64(batch.HighWaterMark - mark))
		}
		mark = batch.HighWaterMark
	}
	return nil
}

// note notes a transaction, if it is a row of the import.
func (p *partition) note(tx *waltz.Committed) error {
	if !tx.Took(p.im.locks.member.ID(0)) {
		return nil
	}
	// The log has only the hash of the row's lock. But the row is one of a message that began at
	// next or before, and most likely it follows the last one.
	for i := range int64(messageRowsMax) {
		row := p.next + (max(0, p.last+1-p.next)+i)%messageRowsMax
		if p.has(row) || !tx.Took(p.im.locks.row.Int(row)) {
			continue
		}
		p.add(row)
		if row == 0 {
			p.first = tx.LockHashes()
		}
		if p.last = row; p.witnessRow < row && row < p.rows {
			p.witness = tx.LockHashes()
			p.witnessRow = row
		}
		return nil
	}
	return fmt.Errorf("%w: transaction %d of partition %d has the lock of the import %q, but is none of its next rows", errOtherImport, tx.ID, p.number, p.im.o.ID)
}

// agrees reports whether the log is not known to have another chain for a row.
func (p *partition) agrees(row int64, chain uint64) bool {
	if row == 0 && p.first != nil {
		return slices.Contains(p.first, p.im.locks.hash.ID(chain).Hash())
	}
	return row != p.witnessRow || slices.Contains(p.witness, p.im.locks.hash.ID(chain).Hash())
}

// compare returns an error if a row is the witness, and the log has other rows up to it.
func (p *partition) compare(r *row) error {
	if p.agrees(r.number, r.chain) {
		return nil
	}
	return p.im.differs(fmt.Sprintf("up to line %d, its rows have other data, kinds, keys or partitions", r.Line))
}

// withTimeout returns a context that ends after the timeout, divided by parts.
func (im *Import) withTimeout(ctx context.Context, parts time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, im.o.Timeout/parts)
}
