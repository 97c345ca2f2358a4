// Package share lets several sinks of one process read a log through one subscription for each
// partition.
//
// A follower first reads alone, through a subscription of its own. When it has reached the end of
// the log, it joins the others. Whoever of them is first to need more fetches it for all. What was
// fetched stays for a while, so that the slower ones find it. A follower that falls behind that reads
// alone again. So a slow sink never holds up another one, and nothing grows with its lag.
package share

import (
	"context"
	"sort"
	"sync"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// keptMax is how much data of each partition is kept for slower followers, in bytes.
const keptMax = 4 << 20

// Log is a log whose feeds share subscriptions. All methods may be called concurrently.
type Log struct {
	applier.Log
	headers []waltz.Header // that any follower needs; nil: all
	hubs    []*hub
}

// New returns a log that shares the subscriptions to another one. headers are those of all
// followers together, or nil for all headers. Close it after all feeds.
func New(log applier.Log, headers []waltz.Header) *Log {
	l := &Log{Log: log, headers: headers}
	for range log.Partitions() {
		l.hubs = append(l.hubs, &hub{turn: make(chan struct{}, 1), grown: make(chan struct{})})
	}
	return l
}

// Ancestors implements [applier.Descendant].
func (l *Log) Ancestors(ctx context.Context) ([]waltz.Ancestor, error) {
	if log, can := l.Log.(applier.Descendant); can {
		return log.Ancestors(ctx)
	}
	return nil, nil
}

// VoidSource implements [applier.VoidSource]. A search shares nothing.
func (l *Log) VoidSource() applier.Log { return l.Log }

// Close ends the shared subscriptions.
func (l *Log) Close() error {
	var err error
	for _, h := range l.hubs {
		h.mu.Lock()
		if h.feed != nil {
			err = h.feed.Close()
		}
		h.mu.Unlock()
	}
	return err
}

// hub has the shared subscription of one partition.
type hub struct {
	turn chan struct{} // lock of the follower that fetches

	mu    sync.Mutex
	feed  driver.Feed // nil if nobody has reached the end of the log yet
	kept  []piece     // what was fetched last, without gaps
	bytes int
	end   waltz.ID      // high-water mark of the last piece
	stamp waltz.Stamp   // of end
	grown chan struct{} // closed and replaced when there is a new piece, or the feed has failed
}

// piece is one batch of the shared subscription, with the mark before it.
type piece struct {
	before waltz.ID
	waltz.Batch
}

// Subscribe implements [applier.Log].
func (l *Log) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	alone, err := l.Log.Subscribe(ctx, o)
	if err != nil {
		return nil, err
	}
	f := &feed{log: l, hub: l.hubs[o.Partition], o: o, mark: o.From - 1, alone: alone}
	if o.Headers != nil {
		f.headers = make(map[waltz.Header]bool)
		for _, h := range o.Headers {
			f.headers[h] = true
		}
	}
	return f, nil
}

// feed is one follower.
type feed struct {
	log     *Log
	hub     *hub
	o       waltz.SubscribeOptions
	headers map[waltz.Header]bool // nil: all
	mark    waltz.ID
	stamp   waltz.Stamp
	alone   driver.Feed // nil while it follows the shared subscription
	joined  driver.Feed // that subscription; a later one may be of another history
}

// Next implements [driver.Feed].
func (f *feed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	for f.alone == nil {
		b, found, err := f.shared(ctx, most)
		if found || err != nil {
			return b, err
		}
	}
	b, err := f.alone.Next(ctx, most)
	if err != nil {
		return b, err
	}
	f.mark, f.stamp = b.HighWaterMark, b.Stamp
	if b.HighWaterMark == b.Committed {
		err = f.join(ctx)
	}
	return b, err
}

// join leaves the follower's own subscription, if the shared one has its place.
func (f *feed) join(ctx context.Context) error {
	h := f.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.feed == nil || f.mark > h.end || f.stamp > h.stamp { // those who followed it have ended, or notice that it is closed
		if h.feed != nil {
			_ = h.feed.Close()
		}
		o := f.o
		o.From, o.Stamp, o.Headers, o.OmitNone = f.mark+1, f.stamp, f.log.headers, true // any follower may ask for that
		shared, err := f.log.Log.Subscribe(context.WithoutCancel(ctx), o)               // it outlives this follower
		if err != nil {
			h.feed = nil
			return err
		}
		h.feed, h.end, h.kept, h.bytes = shared, f.mark, nil, 0
		h.stamp = f.stamp
	}
	if !h.has(f.mark) || f.stamp != h.stamp { // the log may have lost what one of them has
		return nil
	}
	f.joined = h.feed
	err := f.alone.Close()
	f.alone = nil
	return err
}

// has reports whether a follower with this mark finds what comes next.
func (h *hub) has(mark waltz.ID) bool {
	return h.feed != nil && (mark == h.end || len(h.kept) > 0 && mark >= h.kept[0].before && mark < h.end)
}

// shared returns the next batch of the shared subscription. If it is not there any more, the
// follower reads alone again, and found is false.
func (f *feed) shared(ctx context.Context, most int) (b waltz.Batch, found bool, err error) {
	h := f.hub
	h.mu.Lock()
	if !h.has(f.mark) || h.feed != f.joined {
		h.mu.Unlock()
		o := f.o
		o.From, o.Stamp = f.mark+1, f.stamp
		f.alone, err = f.log.Log.Subscribe(ctx, o)
		return b, false, err
	}
	if i := sort.Search(len(h.kept), func(i int) bool { return f.mark < h.kept[i].HighWaterMark }); i < len(h.kept) {
		p := h.kept[i]
		h.mu.Unlock()
		return f.part(p), true, nil
	}
	grown, upstream := h.grown, h.feed
	h.mu.Unlock()
	select {
	case <-grown:
		return b, false, nil
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
		return b, false, h.fetch(ctx, upstream, f.mark, most)
	case <-ctx.Done():
		return b, false, ctx.Err()
	}
}

// fetch gets the next piece for all followers. The caller has the turn.
func (h *hub) fetch(ctx context.Context, upstream driver.Feed, mark waltz.ID, most int) error {
	h.mu.Lock()
	late := h.end != mark || h.feed != upstream // another follower was faster
	h.mu.Unlock()
	if late {
		return nil
	}
	b, err := upstream.Next(ctx, most)
	if err != nil && ctx.Err() != nil {
		return err // only this follower ends
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.feed != upstream {
		return nil // another follower has replaced it
	}
	if err != nil { // the others notice it when they read alone
		_ = upstream.Close()
		h.feed, h.kept = nil, nil
	} else {
		h.keep(piece{h.end, b})
	}
	close(h.grown)
	h.grown = make(chan struct{})
	return err
}

func (h *hub) keep(p piece) {
	h.kept, h.end = append(h.kept, p), p.HighWaterMark
	h.stamp = p.Stamp
	h.bytes += p.size()
	for len(h.kept) > 1 && h.bytes > keptMax {
		h.bytes -= h.kept[0].size()
		h.kept = h.kept[1:]
	}
}

// size returns about how many bytes of memory a piece needs.
func (p *piece) size() int {
	n := 256
	for i := range p.Transactions {
		n += len(p.Transactions[i].Data) + 256
	}
	return n
}

// part returns what the follower needs of a piece, as the log itself would have sent it.
func (f *feed) part(p piece) waltz.Batch {
	b := p.Batch
	b.Transactions = nil
	for _, c := range p.Transactions {
		switch wanted := f.headers == nil || f.headers[c.Header]; {
		case c.ID <= f.mark:
		case wanted:
			b.Transactions = append(b.Transactions, c)
		case c.Key != "" || f.o.OmitNone:
			c.Data, c.Skipped = nil, true
			b.Transactions = append(b.Transactions, c)
		}
	}
	b.Omitted = int(p.HighWaterMark-f.mark) - len(b.Transactions)
	f.mark, f.stamp = p.HighWaterMark, p.Stamp
	return b
}

// Close implements [driver.Feed].
func (f *feed) Close() error {
	if f.alone == nil {
		return nil
	}
	return f.alone.Close()
}
