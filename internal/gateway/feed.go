package gateway

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/waltz"
)

const (
	feedBufferBytes = 1 << 20  // that wait for one feed; beyond them, the server stops sending
	feedWriteBytes  = 64 << 10 // of events that are written at once
	feedEndWait     = time.Second
)

// position is the last transaction that a follower has been told of. It is the id of an event.
type position struct {
	id    waltz.ID
	stamp waltz.Stamp // 0 if it is not known
}

func (g *gateway) follow(c *call) error {
	s, err := g.selection(c)
	if err != nil {
		return err
	}
	after, err := c.position()
	if err != nil {
		return err
	}
	if !g.feeds.TryAcquire(1) {
		return busy("the gateway has %d feeds open, which is its limit: try again, use another gateway, or read in pages", g.o.FeedsMax)
	}
	defer g.feeds.Release(1)
	at, err := g.locate(c, after)
	if err != nil {
		return err
	}
	o := waltz.SubscribeOptions{Partition: c.partition, From: at.id + 1, Stamp: at.stamp, BufferBytes: feedBufferBytes}
	if o.HeadersOnly = s.form == asNone; !o.HeadersOnly {
		o.Headers = s.headers
	}
	ctx, end := g.untilStop(c)
	defer end()
	subscription, err := g.client.Subscribe(ctx, o)
	if err != nil {
		return err
	}
	defer func() { _ = subscription.Close() }() // it never fails
	c.setHeaders("text/event-stream")
	c.w.Header().Set("X-Accel-Buffering", "no") // for nginx
	if c.r.Method != http.MethodHead {
		f := &feed{call: c, selection: s, subscription: subscription, heartbeat: g.o.Heartbeat, at: at}
		f.end(ctx, f.run(ctx))
	}
	return nil
}

// position returns after which transaction a feed begins, or nil for the end of the log.
func (c *call) position() (*position, error) {
	from, err := c.number("from", 0, 0, maxID)
	if err != nil {
		return nil, err
	}
	stamp, err := c.number("stamp", 0, 0, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	switch last := c.r.Header.Get("Last-Event-ID"); {
	case last != "":
		return parseEventID(last)
	case c.query.Has("from"):
		return &position{waltz.ID(from - 1), waltz.Stamp(stamp)}, nil
	case c.query.Has("stamp"):
		return nil, invalid("stamp needs from: it is the stamp of the transaction before that one")
	}
	return nil, nil
}

// parseEventID reads ID-STAMP, or only an ID.
func parseEventID(text string) (*position, error) {
	idText, stampText := text, "0"
	if i := strings.LastIndexByte(text, '-'); i > 0 {
		idText, stampText = text[:i], text[i+1:]
	}
	id, idErr := strconv.ParseInt(idText, 10, 54)
	stamp, stampErr := strconv.ParseInt(stampText, 10, 64)
	if idErr != nil || stampErr != nil || id < int64(waltz.None) {
		return nil, invalid("Last-Event-ID %.60q: want the id of an event, which is ID-STAMP", text)
	}
	return &position{waltz.ID(id), waltz.Stamp(stamp)}, nil
}

// locate returns where a feed begins, with the stamp. It does so before the first event, so that a log
// that has diverged gets a status.
func (g *gateway) locate(c *call, after *position) (position, error) {
	ctx, cancel := g.waiting(c)
	defer cancel()
	bounds, err := g.client.Bounds(ctx, c.partition)
	if err != nil {
		return position{}, err
	}
	mark := bounds.HighWaterMark
	if after == nil {
		after = &position{id: mark}
	}
	switch {
	case after.id > mark:
		return *after, diverged(fmt.Sprintf("the feed is to begin after transaction %d, but the high-water mark is %d", after.id, mark))
	case after.id+1 < bounds.First:
		return *after, trimmed(fmt.Sprintf("the log has discarded transaction %d: partition %d begins with transaction %d",
			after.id+1, c.partition, bounds.First))
	case after.id == waltz.None:
		return position{id: waltz.None}, nil
	}
	found, err := g.client.Fetch(ctx, c.partition, []waltz.ID{after.id})
	switch {
	case errors.Is(err, waltz.ErrCorrupt), errors.Is(err, waltz.ErrTrimmed): // what follows may be readable
		return *after, nil
	case err != nil:
		return *after, err
	case after.stamp != 0 && after.stamp != found[0].Stamp:
		return *after, diverged(fmt.Sprintf("transaction %d has the stamp %d, and not %d", after.id, found[0].Stamp, after.stamp))
	}
	return position{after.id, found[0].Stamp}, nil
}

// untilStop returns a context that ends with the request or with Options.Stop.
func (g *gateway) untilStop(c *call) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(c.r.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-ctx.Done():
		case <-g.o.Stop:
			cancel()
			c.writeUntil(time.Now().Add(feedEndWait)) // a write may be waiting for a slow reader
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}

// feed writes a subscription as server-sent events.
type feed struct {
	*call
	*selection
	subscription *waltz.Subscription
	heartbeat    time.Duration
	at           position
	events       []byte // that are not written yet
}

// run returns when the caller has gone or is too slow, when ctx ends, or with an error of the log.
func (f *feed) run(ctx context.Context) error {
	f.events = append(f.events, "retry: 1000\n"...)
	f.addMark()
	for f.flush(ctx) {
		waiting, cancel := context.WithTimeout(ctx, f.heartbeat)
		batch, err := f.subscription.Next(waiting, 0)
		silent := err != nil && errors.Is(err, waiting.Err())
		cancel()
		switch {
		case silent:
			f.addMark()
		case err != nil:
			return err
		case !f.addBatch(ctx, &batch):
			return nil
		}
	}
	return nil
}

// end tells the caller why the feed has ended, unless it should just come back. Whoever ends the
// request's context can give a problem as the cause.
func (f *feed) end(ctx context.Context, err error) {
	f.writeUntil(time.Now().Add(feedEndWait))
	why, _ := errors.AsType[*problem.Problem](context.Cause(ctx))
	if err != nil && ctx.Err() == nil {
		why = problemOf(err)
	}
	if why == nil {
		return
	}
	if document, err := why.MarshalJSON(); err == nil {
		fmt.Fprintf(f.w, "event: problem\ndata: %s\n\n", document)
	}
}

// addBatch returns false if the feed has ended.
func (f *feed) addBatch(ctx context.Context, batch *waltz.Batch) bool {
	for i := range batch.Transactions {
		tx := &batch.Transactions[i]
		if !f.wants(tx) {
			continue
		}
		f.at = position{tx.ID, tx.Stamp}
		f.events = append(f.appendTransaction(ctx, f.beginEvent(), tx), "\n\n"...)
		if len(f.events) >= feedWriteBytes && !f.flush(ctx) {
			return false
		}
	}
	if f.at.id < batch.HighWaterMark {
		f.at = position{batch.HighWaterMark, batch.Stamp}
		f.addMark()
	}
	return true
}

func (f *feed) addMark() {
	f.events = append(f.events, "event: mark\n"...)
	f.events = append(appendMark(f.beginEvent(), f.partition, f.at.id), "}\n\n"...)
}

// beginEvent returns the events with the beginning of one more, up to its data.
func (f *feed) beginEvent() []byte {
	return append(appendNumber(appendNumber(f.events, "id: ", f.at.id), "-", f.at.stamp), "\ndata: "...)
}

// flush writes the events. It returns false if the feed has ended.
func (f *feed) flush(ctx context.Context) bool {
	f.writeUntil(time.Now().Add(f.transferTimeout))
	if ctx.Err() != nil { // only now, because the deadline above may have replaced that of a stop
		return false
	}
	if _, err := f.w.Write(f.events); err != nil || http.NewResponseController(f.w).Flush() != nil {
		return false
	}
	f.writeUntil(time.Time{})
	if f.events = f.events[:0]; cap(f.events) > 4*feedWriteBytes {
		f.events = nil
	}
	return true
}
