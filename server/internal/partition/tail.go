package partition

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/sequencer"
)

// A partition that opens reads the end of its log in steps, newest transactions first.
// The number of transactions in a step depends on the size of the last ones, so that
// Options.TailBytesMax holds whatever their size. Clients wait meanwhile, and a storage
// that gets one request after the other is idle half of the time. So the parts of a step
// are read concurrently.
const (
	// tailFirst is how many transactions the first step has.
	tailFirst = 1 << 4
	// tailGrowth is how many times larger a step may be than the last one.
	tailGrowth = 4
	// tailShare is the share of the remaining bytes that a step should take: a quarter.
	tailShare = 4
	// tailRest ends the reading when less than a sixteenth of all bytes is left.
	tailRest = 16
	// tailChunkBytes is about how much one read returns.
	tailChunkBytes = 1 << 20
	// tailPart is how many transactions a part of a step has.
	tailPart = 1 << 12
	// tailParts is how many parts are read at a time. Each holds the results of at most
	// two reads in memory.
	tailParts = 4
)

// tail reads the end of a log.
type tail struct {
	reader  Reader
	left    int                 // bytes that may be read
	digests []*sequencer.Digest // newest first
	next    txn.ID              // the first transaction that was read
	lost    damagedTail
	ends    []txn.Point // of each frame
}

// errTailTooLong ends a step whose transactions are larger than those of the step before.
var errTailTooLong = errors.New("transactions are larger than expected")

// read reads backwards from high to oldest. It ends early at the local start, if the bytes are
// used up, or if something is damaged.
func (t *tail) read(ctx context.Context, oldest, high txn.ID) error {
	t.next = high + 1
	enough := t.left / tailRest
	for n := tailFirst; n > 0 && t.next > oldest && t.left > enough && t.lost.ranges == 0; {
		d, left := &sequencer.Digest{First: max(oldest, t.next-txn.ID(n))}, t.left
		first := d.First
		err := t.step(ctx, d, t.next-1)
		switch start, trimmed := trimmedTo(err); {
		case err == nil:
			t.digests, t.next = append(t.digests, d), d.First
		case trimmed && start > first:
			oldest = start
			t.left = left
			continue
		case !errors.Is(err, errTailTooLong):
			return err
		}
		expected := t.left / tailShare * d.Len() / max(left-t.left, 1)
		n = min(tailGrowth*n, expected)
	}
	return nil
}

// step reads transactions d.First to last. If some are damaged, d has only those above
// the damage.
func (t *tail) step(ctx context.Context, d *sequencer.Digest, last txn.ID) error {
	allowed := t.left / 2
	for next := d.First; next <= last; {
		err := readAhead(ctx, t.reader, next, last, func(frame record.Frame) error {
			d.Add(frame)
			end, _ := frame.End()
			t.ends = append(t.ends, txn.Point{ID: end.ID, Stamp: end.Stamp})
			next = d.First + txn.ID(d.Len())
			size := stored(frame)
			t.left -= size
			if allowed -= size; allowed < 0 && next <= last {
				return errTailTooLong
			}
			return nil
		})
		if _, trimmed := trimmedTo(err); damaged(err) && !trimmed {
			t.lost.add(next, err)
			next, err = damageEnd(next, last, func(id txn.ID) error {
				_, err := t.reader.ReadWithoutData(ctx, id, id, 1)
				return err
			})
			next++
			*d = sequencer.Digest{First: next}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stored returns how many bytes the records of a frame have on the disk, with their data.
func stored(frame record.Frame) (bytes int) {
	for r := range frame.Trusted() {
		bytes += record.Size(r.LockCount(), len(r.Key), r.DataLen)
	}
	return bytes
}

// damagedTail describes what could not be read of the end of a log.
type damagedTail struct {
	ranges int
	first  txn.ID // first damaged transaction
	err    error  // the first error
}

func (d *damagedTail) add(bad txn.ID, err error) {
	if d.ranges++; d.ranges == 1 {
		d.first, d.err = bad, err
	}
}

// part is one part of a step while it is read.
type part struct {
	first, last txn.ID
	got         chan chunk
}

// chunk is the result of one read. After an error, the part has no more chunks.
type chunk struct {
	frame record.Frame
	err   error
}

// readAhead reads the log from first to last and calls take with verified frames, in
// order. It ends early if the log can't be read or take returns an error.
func readAhead(ctx context.Context, reader Reader, first, last txn.ID, take func(record.Frame) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	parts := make([]*part, 0, tailParts)
	for next := first; next <= last || len(parts) > 0; {
		for len(parts) < tailParts && next <= last {
			p := &part{first: next, last: min(next+tailPart-1, last), got: make(chan chunk, 1)}
			running.Go(func() { p.read(ctx, reader) })
			parts, next = append(parts, p), p.last+1
		}
		for c := range parts[0].got {
			if c.err != nil {
				return c.err
			}
			if err := take(c.frame); err != nil {
				return err
			}
		}
		parts = append(parts[:0], parts[1:]...)
	}
	return ctx.Err()
}

func (p *part) read(ctx context.Context, reader Reader) {
	defer close(p.got)
	for next := p.first; next <= p.last; {
		frame, err := reader.ReadWithoutData(ctx, next, p.last, tailChunkBytes)
		whole := 0
		if err == nil {
			whole, next, err = verified(frame, next)
		}
		if whole > 0 && !p.give(ctx, chunk{frame: frame[:whole]}) {
			return
		}
		if err != nil {
			p.give(ctx, chunk{err: err})
			return
		}
	}
}

func (p *part) give(ctx context.Context, c chunk) bool {
	select {
	case p.got <- c:
		return true
	case <-ctx.Done():
		return false
	}
}

// verified checks the records of a frame, the first of which must be next. It returns the
// size in bytes of those that are sound, the ID after them, and what is wrong with the
// rest.
func verified(frame record.Frame, next txn.ID) (whole int, _ txn.ID, err error) {
	for r, err := range frame.All() {
		if err != nil {
			return whole, next, err
		}
		if r.ID != next {
			return whole, next, fmt.Errorf("transaction %d follows transaction %d", r.ID, next-1)
		}
		whole += frame[whole:].TrustedLen()
		next++
	}
	if whole == 0 {
		return 0, next, fmt.Errorf("transaction %d could not be read", next)
	}
	return whole, next, nil
}
