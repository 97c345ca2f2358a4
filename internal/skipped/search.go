// Package skipped finds the transactions with locks that a sink has passed without a rule. Such a transaction is
// below the sink's mark, so the log would accept a decision that has not seen it.
//
// The gateway searches the log before it answers a read for a decision. So the answer also covers what was skipped
// by an older instance. The gateway can't write to the database. So the running
// sink makes the same search, and stores checkpoints, from which a gateway continues: see [Recorder] and
// [viewstate.Checkpoint]. A missing checkpoint costs only time.
//
// The status and the verification continue from those checkpoints, too, to name the skipped kinds: see [Kinds].
package skipped

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// resumeEvery limits how often a search asks for a newer checkpoint of a partition.
	resumeEvery = time.Minute
	// feedBytes limits what the feed of one partition reads ahead.
	feedBytes = 256 << 10
	// feedLagMax is the number of transactions that a feed may be behind the search before it is replaced.
	feedLagMax = 1000
)

// Transaction is a transaction with locks of a kind that a sink does not cover.
type Transaction = viewstate.SkippedKind

// Search follows the marks of one version of a sink. It keeps its feeds open, so the transactions up to a new
// mark have usually arrived already. It is for one caller at a time.
type Search struct {
	Log applier.Log
	// Coverage may be replaced between calls, by that of a file with the same rules.
	Coverage viewstate.Coverage
	// Checkpoint returns the stored checkpoint of a partition, or nil.
	Checkpoint func(context.Context, txn.Partition) (*viewstate.Checkpoint, error)
	// IsVoid reports whether the sink knows that a transaction is void.
	IsVoid func(context.Context, txn.Partition, txn.ID) (bool, error)

	partitions map[txn.Partition]*partition
	names      map[txn.Header]string // of the kinds that were covered because of their names
	collects   bool                  // the caller uses All, and not First
}

// partition is the state of the search in one partition.
type partition struct {
	next      txn.ID       // the sink covers all transactions with locks below it
	found     *Transaction // the transaction next, if the sink does not cover it
	unapplied int64        // the transactions that the sink had passed when the search last reached its mark
	epoch     int64        // of the dead letters at that time
	resumed   time.Time    // when the search last asked for a checkpoint

	noted []Transaction // the first ones of the kinds that All has found, and passes from then on

	feed    driver.Feed       // nil if it is closed
	stamp   int64             // of the mark for which feed was opened
	read    txn.ID            // the high-water mark of the feed's last batch
	pending []waltz.Committed // the rest of that batch
}

func (p *partition) closeFeed() {
	if p.feed != nil {
		_ = p.feed.Close() // it has only read
	}
	p.feed = nil
	p.pending = nil
}

// Close closes the feeds. A later call of First opens them again.
func (s *Search) Close() {
	for _, p := range s.partitions {
		p.closeFeed()
	}
}

// First returns the first transaction up to a mark that takes locks and is neither covered nor void, or nil. It can't
// search what the log has discarded. If ctx ends, the next call continues the search.
func (s *Search) First(ctx context.Context, m *viewstate.StampedMark) (*Transaction, error) {
	p := s.partition(m.Partition)
	for {
		found, err := s.firstUncovered(ctx, p, m)
		if found == nil {
			return nil, err
		}

		isVoid, err := s.IsVoid(ctx, m.Partition, found.ID)
		if err != nil {
			return nil, err
		}
		if !isVoid {
			return found, nil
		}
		p.found = nil
		p.next = found.ID + 1
	}
}

// firstUncovered is like First, but also returns a void transaction.
func (s *Search) firstUncovered(ctx context.Context, p *partition, m *viewstate.StampedMark) (*Transaction, error) {
	if s.Coverage.Kinds == nil || m.HighWaterMark < p.next {
		return nil, nil
	}
	if p.found != nil && !s.covers(p.found.Header) {
		mayMatch := len(s.Coverage.Prefixes) > 0 // the name may have been declared since
		if !mayMatch || !s.coversByName(ctx, p.found.Header) {
			return p.found, nil
		}
	}
	p.found = nil
	passedMore := unapplied(m) != 0 && (unapplied(m) != p.unapplied || m.Epoch != p.epoch)
	if s.Coverage.ReadsOthers || passedMore {
		s.resume(ctx, p, m)
		if err := s.advance(ctx, p, m); err != nil {
			p.closeFeed()
			return nil, fmt.Errorf("search partition %d for skipped transactions: %w", m.Partition, err)
		}
	}
	if p.found != nil {
		p.closeFeed()
		return p.found, nil
	}
	p.next = m.HighWaterMark + 1
	p.unapplied = unapplied(m)
	p.epoch = m.Epoch
	return nil, nil
}

func (s *Search) partition(number txn.Partition) *partition {
	if s.partitions == nil {
		s.partitions = map[txn.Partition]*partition{}
	}
	if s.partitions[number] == nil {
		s.partitions[number] = &partition{}
	}
	return s.partitions[number]
}

// unapplied returns the number of transactions up to a mark that the sink has not read.
func unapplied(m *viewstate.StampedMark) int64 { return int64(m.HighWaterMark) + 1 - m.Applied }

// resume skips what the sink has searched already. After an error, the search reads that part itself.
func (s *Search) resume(ctx context.Context, p *partition, m *viewstate.StampedMark) {
	if time.Since(p.resumed) < resumeEvery {
		return
	}
	p.closeFeed() // a feed that nobody has read for long may have ended
	c, err := s.Checkpoint(ctx, m.Partition)
	if err == nil && c != nil && c.HighWaterMark >= p.next && s.holds(ctx, c, m) {
		s.continueFrom(p, c, m)
	}
	if ctx.Err() == nil {
		p.resumed = time.Now()
	}
}

// continueFrom moves the search to a checkpoint. [Search.First] stops before the kinds that the sink has skipped.
func (s *Search) continueFrom(p *partition, c *viewstate.Checkpoint, m *viewstate.StampedMark) {
	next := min(c.HighWaterMark, m.HighWaterMark) + 1
	for _, first := range c.Skipped {
		switch {
		case s.covers(first.Header) || hasKind(p.noted, first.Header):
		case s.collects && first.ID >= p.next && first.ID < next:
			p.noted = append(p.noted, first)
		default:
			next = min(next, first.ID)
		}
	}
	p.next = max(p.next, next)
}

// holds reports whether a checkpoint is true for this coverage and this log. It may be that of an earlier version.
func (s *Search) holds(ctx context.Context, c *viewstate.Checkpoint, m *viewstate.StampedMark) bool {
	unexplained := func(h txn.Header) bool { return !s.covers(h) && !s.coversByName(ctx, h) && !hasKind(c.Skipped, h) }
	if slices.ContainsFunc(c.Kinds, unexplained) {
		return false
	}
	then := *m
	then.HighWaterMark = c.HighWaterMark
	then.Stamp = c.Stamp
	then.LogID = c.LogID
	_, err := applier.Fits(ctx, s.Log, viewfit.Row(&then))
	return err == nil
}

// advance searches up to a mark, or until it finds a transaction.
func (s *Search) advance(ctx context.Context, p *partition, m *viewstate.StampedMark) error {
	// With a new store session, the log may have lost what the feed has read ahead.
	if p.stamp != m.Stamp || p.next-p.read > feedLagMax {
		p.closeFeed()
	}
	if p.feed == nil && p.next <= m.HighWaterMark {
		if err := s.subscribe(ctx, p, m); err != nil {
			return err
		}
	}
	for p.next <= m.HighWaterMark {
		if len(p.pending) == 0 {
			batch, err := p.feed.Next(ctx, 0)
			if errors.Is(err, waltz.ErrTrimmed) && s.passHole(ctx, p, m) {
				return s.advance(ctx, p, m)
			}
			if err != nil {
				return err
			}
			p.pending = batch.Transactions
			p.read = batch.HighWaterMark
			continue
		}
		if c := &p.pending[0]; c.ID >= p.next {
			if p.found = s.uncovered(ctx, p, c); p.found != nil {
				return nil
			}
			p.next = c.ID + 1
		}
		p.pending = p.pending[1:]
	}
	return nil
}

// passHole moves the search over a hole, as over all else that the log no longer has.
func (s *Search) passHole(ctx context.Context, p *partition, m *viewstate.StampedMark) bool {
	log, is := s.Log.(void.Described)
	if !is {
		return false
	}
	r, _ := log.Retention(ctx) // without it, the feed's error stands
	h, found := r.Holes.At(m.Partition, p.read+1)
	if found {
		p.closeFeed()
		p.next = max(p.next, h.Last+1)
	}
	return found
}

func (s *Search) subscribe(ctx context.Context, p *partition, m *viewstate.StampedMark) error {
	if log, is := s.Log.(void.Described); is {
		bounds, err := log.Bounds(ctx, m.Partition)
		if err != nil {
			return err
		}
		p.next = max(p.next, bounds.First)
	}
	options := waltz.SubscribeOptions{Partition: m.Partition, From: p.next, HeadersOnly: true, BufferBytes: feedBytes}
	feed, err := s.Log.Subscribe(context.WithoutCancel(ctx), options)
	if err != nil {
		return err
	}
	p.feed = feed
	p.stamp = m.Stamp
	p.read = p.next - 1
	return nil
}

// uncovered returns nil if a transaction is no reason to refuse a decision.
func (s *Search) uncovered(ctx context.Context, p *partition, c *waltz.Committed) *Transaction {
	if s.covers(c.Header) || hasKind(p.noted, c.Header) || !concern.TakesLocks(c) {
		return nil
	}
	if s.coversByName(ctx, c.Header) {
		return nil
	}
	return &Transaction{Kind: concern.KindName(ctx, s.Log, c.Header), Header: c.Header, Partition: c.Partition, ID: c.ID, Time: c.Time}
}

// coversByName asks the log for the name of a kind, and remembers it if that covers the kind.
func (s *Search) coversByName(ctx context.Context, h txn.Header) bool {
	name := concern.KindName(ctx, s.Log, h)
	if !s.coversName(name) {
		return false
	}

	if s.names == nil {
		s.names = map[txn.Header]string{}
	}
	s.names[h] = name
	return true
}

func (s *Search) coversName(name string) bool {
	return concern.IsOwnName(name) || s.Coverage.Prefixes.Match(name)
}

// passedKinds returns the kinds whose transactions with locks the search may have passed, except Waltz's own.
func (s *Search) passedKinds() []txn.Header {
	all := slices.Clone(s.Coverage.Kinds)
	for _, h := range slices.Sorted(maps.Keys(s.names)) {
		if !concern.IsOwnName(s.names[h]) {
			all = append(all, h)
		}
	}
	return all
}

// covers reports whether a kind has a rule, is ignored, or is one of Waltz's own.
func (s *Search) covers(h txn.Header) bool {
	return slices.Contains(s.Coverage.Kinds, h) || concern.IsOwnHeader(h) || s.coversName(s.names[h])
}
