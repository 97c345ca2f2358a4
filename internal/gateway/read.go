package gateway

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/tail"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// The limits of one page. It may exceed those in bytes by one transaction.
const (
	limitDefault  = 100
	pageBytesMax  = 8 << 20   // of its JSON
	pieceBytes    = 128 << 10 // of its JSON that are sent at once
	scanMax       = 100_000   // transactions that are looked at
	scanBytesMax  = 64 << 20  // of these
	chunkBytesMax = 8 << 20   // that are held in memory to turn them around
)

func (g *gateway) transaction(c *call) error {
	id, err := wholeNumber("transaction", c.r.PathValue("id"), 0, maxID)
	if err != nil {
		return err
	}
	s, err := g.selection(c, showInternal)
	if err != nil {
		return err
	}
	return g.withPage(c, func(ctx context.Context, b []byte) ([]byte, error) {
		found, err := g.client.Fetch(ctx, c.partition, []waltz.ID{waltz.ID(id)})
		if err != nil {
			return b, err
		}
		tx := &found[0]
		voids, err := g.voidsFrom(ctx, c.partition, tx.ID)
		if err != nil {
			return b, err
		}
		b = appendLockHashes(s.appendFields(ctx, append(b, '{'), tx, voids), tx)
		return append(appendData(b, tx.Data, s.form), '}'), nil
	})
}

// withPage waits for its turn, and sends what fill appends.
func (g *gateway) withPage(c *call, fill func(context.Context, []byte) ([]byte, error)) (err error) {
	place := g.pages.Hold(c.caller.Key)
	defer place.Release()
	if !g.admit(c, place, 1) {
		return problem.Busy("the gateway is sending %d other pages: try again", pagesMax)
	}
	ctx, cancel := g.waiting(c)
	defer cancel()
	b := g.buffers.Get().(*[]byte)
	defer g.buffers.Put(b)
	if *b, err = fill(ctx, (*b)[:0]); err == nil {
		c.send(*b)
	}
	return err
}

// scan makes one page.
type scan struct {
	*selection
	client       *waltz.Client
	partition    waltz.Partition
	since, until *time.Time
	backwards    bool
	limit        int

	first    waltz.ID // that the log has
	from, to waltz.ID // what is still to be looked at
	voids    void.Set
	json     []byte // that is not sent yet
	sent     int
	call     *call
	found    int
	seen     int
	bytes    int // of what was read
}

func (g *gateway) page(c *call) error {
	s, err := g.newScan(c)
	if err != nil {
		return err
	}
	return g.withPage(c, func(ctx context.Context, b []byte) ([]byte, error) {
		// If the log has just discarded more, a range without a beginning gets a new one.
		for before := waltz.None; ; {
			try := *s
			page, err := try.fill(ctx, g, b)
			if !errors.Is(err, waltz.ErrTrimmed) || s.hasBeginning() || try.first == before {
				return page, err
			}
			before = try.first
		}
	})
}

// fill appends the page to b.
func (s *scan) fill(ctx context.Context, g *gateway, b []byte) ([]byte, error) {
	end, err := s.narrow(ctx)
	if err != nil {
		return b, err
	}
	s.json = appendMark(b, s.partition, end.HighWaterMark, end.Stamp)
	if s.first > 0 {
		s.json = appendNumber(s.json, `,"first":`, s.first)
	}
	s.json = append(s.json, `,"transactions":[`...)
	read, lowest := s.forwards, s.from
	if s.backwards {
		read, lowest = s.newestFirst, s.to+1-s.stretch()
	}
	if s.from <= s.to {
		if s.voids, err = g.voidsFrom(ctx, s.partition, lowest); err != nil {
			return b, err
		}
	}
	// What was read before an error is a page. The next call meets the error again.
	if err := read(ctx); err != nil && s.seen == 0 {
		return b, err
	}
	return s.finish(), nil
}

// hasBeginning reports whether the caller has said where the range begins.
func (s *scan) hasBeginning() bool { return s.call.query.Has("from") || s.since != nil }

// narrow limits the range to the log and to the times, and returns the log's bounds.
func (s *scan) narrow(ctx context.Context) (waltz.Bounds, error) {
	bounds, err := s.client.Bounds(ctx, s.partition)
	if err != nil {
		return bounds, err
	}
	s.first = bounds.First
	if !s.hasBeginning() {
		s.from = min(s.first, s.to) // a range that is gone is an error
	}
	s.to = min(s.to, bounds.HighWaterMark)
	if s.since != nil {
		first, err := s.client.At(ctx, s.partition, *s.since)
		if err != nil {
			return bounds, err
		}
		s.from = max(s.from, first)
	}
	if s.until != nil {
		after, err := s.client.At(ctx, s.partition, *s.until)
		if err != nil {
			return bounds, err
		}
		s.to = min(s.to, after-1)
	}
	return bounds, nil
}

// room reports whether the page can take another transaction.
func (s *scan) room() bool { return s.found < s.limit && s.sent+len(s.json) < pageBytesMax }

// stretch returns how many more transactions are worth reading.
func (s *scan) stretch() waltz.ID {
	n := scanMax - s.seen
	if !s.filters() {
		n = s.limit - s.found
	}
	return min(waltz.ID(n), s.to-s.from+1)
}

func (s *scan) add(ctx context.Context, tx *waltz.Committed) {
	if s.found++; s.found > 1 {
		s.json = append(s.json, ',')
	}
	s.json = s.appendFields(ctx, append(s.json, "\n{"...), tx, s.voids)
	s.json = append(appendData(s.json, tx.Data, s.form), '}')
	if len(s.json) >= pieceBytes {
		s.call.sendPiece(s.json)
		s.json, s.sent = s.json[:0], s.sent+len(s.json)
	}
}

func (s *scan) forwards(ctx context.Context) error {
	if s.from > s.to {
		return nil
	}
	for tx, err := range s.client.Read(ctx, s.partition, s.from, s.from+s.stretch()-1) {
		if err != nil {
			return err
		}
		if s.wants(ctx, &tx) {
			s.add(ctx, &tx)
		}
		s.from, s.seen, s.bytes = s.from+1, s.seen+1, s.bytes+tail.Weight(&tx)
		if !s.room() || s.bytes >= scanBytesMax {
			break
		}
	}
	return nil
}

// newestFirst reads chunks from the end of the range. The log can only be read forwards, so a chunk is kept
// until it is complete. Chunks grow while the transactions are small.
func (s *scan) newestFirst(ctx context.Context) error {
	var wanted []waltz.Committed
	for size := waltz.ID(s.limit); s.room() && s.stretch() > 0 && (s.bytes < scanBytesMax || s.seen == 0); {
		size = min(size, s.stretch())
		first, read, bytes := s.to-size+1, waltz.ID(0), 0
		wanted = wanted[:0]
		for tx, err := range s.client.Read(ctx, s.partition, first, s.to) {
			if errors.Is(err, waltz.ErrTrimmed) && first+read < s.to { // a smaller chunk may lie above the hole
				read = size - 1
				break
			}
			if err != nil {
				return err
			}
			if s.wants(ctx, &tx) {
				wanted = append(wanted, tx)
			}
			if read, bytes = read+1, bytes+tail.Weight(&tx); bytes >= chunkBytesMax {
				break
			}
		}
		if s.bytes += bytes; read < size {
			size = max(read/2, 1)
			continue
		}
		s.addChunk(ctx, first, wanted)
		size = min(8*size, max(size*(chunkBytesMax/2)/waltz.ID(bytes), 1))
	}
	return nil
}

// addChunk adds the wanted transactions of the range's end, which begins with first.
func (s *scan) addChunk(ctx context.Context, first waltz.ID, wanted []waltz.Committed) {
	for i := range slices.Backward(wanted) {
		if s.add(ctx, &wanted[i]); !s.room() {
			first = wanted[i].ID
			break
		}
	}
	s.seen, s.to = s.seen+int(s.to-first+1), first-1
}

// finish ends the page, and says where to continue.
func (s *scan) finish() []byte {
	b := append(s.json, `],"scanned":`...)
	first, n := s.from-waltz.ID(s.seen), waltz.ID(s.seen)
	if s.backwards {
		first = s.to + 1
	}
	if n == 0 {
		b = append(b, "null"...)
	} else {
		b = append(appendNumber(appendNumber(b, `{"from":`, first), `,"to":`, first+n-1), '}')
	}
	if s.from > s.to {
		return append(b, `,"remaining":0,"next":null}`...)
	}
	b = appendNumber(b, `,"remaining":`, s.to-s.from+1)
	return append(s.appendNext(b), '}')
}
