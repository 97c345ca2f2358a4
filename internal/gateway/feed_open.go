package gateway

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/sse"
	"github.com/waltz-log/waltz/internal/gateway/tail"
	"github.com/waltz-log/waltz/waltz"
)

// origin says where a source begins.
type origin int

const (
	fromPosition origin = iota // after source.at
	fromStart                  // with the first transaction that the log has
	fromEnd                    // with the next one that is committed
)

// start is a source and its origin.
type start struct {
	*source
	origin origin
}

// locatingMax is the number of partitions of one feed whose beginning is looked up at once.
const locatingMax = 8

// serveFeed answers with a feed. It checks each beginning before the first event, so that a log that has
// diverged gets a status.
func (g *gateway) serveFeed(c *call, selection *selection, format feedFormat, starts []start) error {
	if _, err := c.oneOf(sse.ProblemsParameter, "status", "events"); err != nil {
		return err
	}
	place := g.feeds.Hold(c.caller.Key)
	defer place.Release()
	if !place.TryGrow(1) {
		return problem.Busy("the gateway has %d feeds open, which is its limit: try again, use another gateway, or read in pages", g.o.FeedsMax)
	}

	f := &feed{g: g, caller: c.caller.Key, selection: selection, format: format, wake: make(chan struct{}, 1)}
	defer func() {
		for _, s := range f.sources {
			s.tail.Leave()
		}
	}()
	waiting, cancel := g.waiting(c)
	defer cancel()
	locating, ctx := errgroup.WithContext(waiting)
	locating.SetLimit(locatingMax)
	for _, s := range starts {
		s.tail = g.tails.Join(s.partition, f.wake)
		s.restarts = s.tail.State().Restarts
		f.sources = append(f.sources, s.source)
		locating.Go(func() error { return f.locate(ctx, s.source, s.origin) })
	}
	if err := locating.Wait(); err != nil {
		return err
	}

	f.stream = sse.Open(c.w, c.r, sse.Options{TransferTimeout: g.o.TransferTimeout, Stop: g.o.Stop})
	f.end(c.r.Context(), f.run())
	return nil
}

// locate sets where a source begins, with the stamp. It returns an error if the log can't continue there.
func (f *feed) locate(ctx context.Context, s *source, from origin) error {
	ctx, cancel := context.WithTimeout(ctx, f.g.o.Timeout)
	defer cancel()
	bounds, err := f.g.client.Bounds(ctx, s.partition)
	if err != nil {
		return err
	}
	switch {
	case from == fromStart:
		s.at.ID = bounds.First - 1
	case from == fromEnd:
		s.at.ID = bounds.HighWaterMark
	case s.at.ID > bounds.HighWaterMark:
		return diverged(fmt.Sprintf("the feed of partition %d is to begin after transaction %d, but the high-water mark is %d",
			s.partition, s.at.ID, bounds.HighWaterMark))
	case s.at.ID+1 < bounds.First:
		return trimmed(fmt.Sprintf("the log has discarded transaction %d: partition %d begins with transaction %d",
			s.at.ID+1, s.partition, bounds.First))
	}
	s.voids = nil
	if s.at.ID < bounds.HighWaterMark {
		if s.voids, err = f.g.voidsFrom(ctx, s.partition, s.at.ID+1); err != nil {
			return err
		}
	}
	if s.at.ID == waltz.None {
		s.at.Stamp = 0
		return nil
	}

	// The stamp comes with the whole transaction. That is in memory only for a moment.
	memory := f.g.lookups.Hold(f.caller)
	defer memory.Release()
	if memory.Grow(ctx, 1) != nil {
		return problem.Busy("the gateway is opening too many feeds: try again")
	}
	stamp, err := tail.StampOf(ctx, f.g.client, s.partition, s.at.ID)
	switch {
	case err != nil || stamp == 0:
		return err
	case s.at.Stamp != 0 && s.at.Stamp != stamp:
		return diverged(fmt.Sprintf("transaction %d of partition %d has the stamp %d, and not %d", s.at.ID, s.partition, stamp, s.at.Stamp))
	}
	s.at.Stamp = stamp
	return nil
}

// lastEventID returns the id after which a feed resumes, or "".
func (c *call) lastEventID() (string, error) {
	if n := len(c.r.Header.Values("Last-Event-ID")); n > 1 {
		return "", problem.Invalid("the header Last-Event-ID is given %d times: give it once", n)
	}
	return sse.LastEventID(c.r), nil
}

// follow serves the feed of one partition.
func (g *gateway) follow(c *call) error {
	selection, err := g.selection(c, showInternal)
	if err != nil {
		return err
	}
	from, err := c.number("from", 0, 0, maxID)
	if err != nil {
		return err
	}
	stamp, err := c.number("stamp", 0, 0, math.MaxInt64)
	if err != nil {
		return err
	}
	last, err := c.lastEventID()
	if err != nil {
		return err
	}
	s := start{source: &source{partition: c.partition}}
	switch {
	case last != "":
		if s.at, err = parseEventID(last); err != nil {
			return err
		}
	case c.query.Has("from"):
		s.at = tail.Position{ID: waltz.ID(from - 1), Stamp: waltz.Stamp(stamp)}
	case c.query.Has("stamp"):
		return problem.Invalid("stamp needs from: it is the stamp of the transaction before that one")
	default:
		s.origin = fromEnd
	}
	return g.serveFeed(c, selection, onePartition{}, []start{s})
}

// parseEventID reads ID-STAMP, or only an ID.
func parseEventID(text string) (tail.Position, error) {
	idText, stampText := text, "0"
	if i := strings.LastIndexByte(text, '-'); i > 0 {
		idText, stampText = text[:i], text[i+1:]
	}
	id, idErr := strconv.ParseInt(idText, 10, 54)
	stamp, stampErr := strconv.ParseInt(stampText, 10, 64)
	if idErr != nil || stampErr != nil || id < int64(waltz.None) {
		return tail.Position{}, problem.Invalid("Last-Event-ID %.60q: want the id of an event of this feed, which is ID-STAMP", text)
	}
	return tail.Position{ID: waltz.ID(id), Stamp: waltz.Stamp(stamp)}, nil
}

// onePartition is the format of the feed of one partition.
type onePartition struct{}

func (onePartition) appendID(b []byte, sources []*source) []byte {
	return appendNumber(appendNumber(b, "", sources[0].at.ID), "-", sources[0].at.Stamp)
}

func (onePartition) appendMark(b []byte, sources []*source) []byte {
	return append(appendMark(b, sources[0].partition, sources[0].at.ID, sources[0].at.Stamp), '}')
}

func (onePartition) appendOpening(b []byte, _ waltz.Partition) []byte { return append(b, '{') }
