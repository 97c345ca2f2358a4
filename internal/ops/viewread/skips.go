package viewread

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// rereadEvery limits how often refused reads load the sink's file again.
	rereadEvery = 250 * time.Millisecond
	// namesWait limits the wait for the names of kinds. A log works while its metadata is unreachable.
	namesWait = time.Second
)

// skips finds the transactions with locks that a sink has passed without a rule. Such a transaction is below the
// mark, so the log would accept a decision that has not seen it.
//
// It searches the log, and the sink records nothing. So the answer also covers what was skipped before the file had
// edition 2, or by an older instance. The marks count the applied transactions, so a partition is searched only if
// the sink has passed some since the last search.
type skips struct {
	source Source
	log    applier.Log

	turn     chan struct{} // guards the fields below
	coverage viewstate.Coverage
	reread   time.Time
	version  string // identifies the tables for which searches is valid
	searches map[txn.Partition]*search
	internal []txn.Header // kinds whose names show that they are Waltz's own
}

// search is what is known of one partition.
type search struct {
	next      txn.ID     // no transaction below it is a reason to refuse
	unapplied int64      // the transactions that the sink had passed when a search last reached its mark
	epoch     int64      // of the dead letters at that time
	found     string     // describes the kind of the transaction next, if that is a reason to refuse
	header    txn.Header // of that kind
}

// check returns an [ErrUnfit] if the sink has skipped a transaction with locks, or if its rules are unknown. If ctx
// ends first, the error is an [ErrBehind], and the next call continues the search.
func (s *skips) check(ctx context.Context, h *head) error {
	if len(s.source.Coverages) == 0 {
		return nil
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		if err := s.checkLocked(ctx, h); err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return refuse(ErrBehind, "the log is still being searched for transactions with locks that %s has skipped: try again", s.source.title())
}

func (s *skips) checkLocked(ctx context.Context, h *head) error {
	if version := fmt.Sprintln(h.version, h.fingerprint, h.whole.LogID); version != s.version {
		s.version = version
		s.searches = map[txn.Partition]*search{}
		s.reread = time.Time{}
	}
	if s.coverage.Fingerprint != h.fingerprint && !s.load(h) {
		return refuse(ErrUnfit, "no decision can depend on %s: the gateway's file has other rules than the active version %d: give the gateway that version's file, with edition: 2",
			s.source.title(), h.version)
	}
	for _, m := range h.marks {
		if m == nil || s.coverage.Kinds == nil {
			continue
		}
		if err := s.checkPartition(ctx, h, m); err != nil {
			return err
		}
	}
	return nil
}

// load takes the coverage from a file with the active version's rules, and reports whether there is such a file.
func (s *skips) load(h *head) bool {
	candidates := append([]viewstate.Coverage{s.coverage}, s.source.Coverages...)
	if s.source.File != nil && time.Since(s.reread) >= rereadEvery {
		if saved := s.source.File.SavedCoverage(); saved != nil {
			candidates = slices.Insert(candidates, 0, *saved)
		}
		s.reread = time.Now()
	}
	i := slices.IndexFunc(candidates, func(c viewstate.Coverage) bool { return c.Fingerprint == h.fingerprint })
	if i >= 0 {
		s.coverage = candidates[i]
	}
	return i >= 0
}

func (s *skips) checkPartition(ctx context.Context, h *head, m *viewstate.StampedMark) error {
	at := s.searches[m.Partition]
	if at == nil {
		at = &search{}
		s.searches[m.Partition] = at
	}
	if m.HighWaterMark < at.next {
		return nil
	}
	if at.found != "" && s.load(h) && s.covers(at.header) {
		at.found = ""
	}
	unapplied := int64(m.HighWaterMark) + 1 - m.Applied
	passedNone := unapplied == 0 || unapplied == at.unapplied && m.Epoch == at.epoch
	if at.found == "" && (s.coverage.ReadsOthers || !passedNone) {
		if err := s.advance(ctx, at, m); err != nil {
			return fmt.Errorf("search partition %d for the transactions that %s has skipped: %w", m.Partition, s.source.title(), err)
		}
	}
	if at.found != "" {
		return refuse(ErrUnfit, "no decision can depend on %s: it has no rule for the kind %s, and transaction %d:%d of that kind takes locks: "+
			"add a rule and run waltz sink rebuild --replace, or name the kind in source.ignore if its locks protect none of these rows",
			s.source.title(), at.found, m.Partition, at.next)
	}
	*at = search{next: m.HighWaterMark + 1, unapplied: unapplied, epoch: m.Epoch}
	return nil
}

// describedLog has further methods of the log that [applier.FromClient] returns.
type describedLog interface {
	Bounds(context.Context, txn.Partition) (waltz.Bounds, error)
	Kinds(context.Context) (map[txn.Header]string, error)
}

// advance searches up to a mark, or up to the first reason to refuse. It can't search what the log has discarded.
func (s *skips) advance(ctx context.Context, at *search, m *viewstate.StampedMark) error {
	if log, is := s.log.(describedLog); is {
		bounds, err := log.Bounds(ctx, m.Partition)
		if err != nil {
			return err
		}
		at.next = max(at.next, bounds.First)
	}
	feed, err := s.log.Subscribe(ctx, waltz.SubscribeOptions{Partition: m.Partition, From: at.next}) // without data, it would have no locks
	if err != nil {
		return err
	}
	defer feed.Close()
	for at.next <= m.HighWaterMark {
		batch, err := feed.Next(ctx, 0)
		if err != nil {
			return err
		}
		for i := range batch.Transactions {
			c := &batch.Transactions[i]
			if c.ID > m.HighWaterMark || s.covers(c.Header) || !takesLocks(c) {
				continue
			}
			name := s.kindName(ctx, c.Header)
			if strings.HasPrefix(name, "waltz.") {
				s.internal = append(s.internal, c.Header)
				continue
			}
			at.next = c.ID
			at.found = strconv.Quote(name)
			at.header = c.Header
			return nil
		}
		at.next = min(batch.HighWaterMark, m.HighWaterMark) + 1
	}
	return nil
}

// covers reports whether a kind has a rule, is ignored, or is one of Waltz's own.
func (s *skips) covers(h txn.Header) bool {
	return slices.Contains(s.coverage.Kinds, h) || h == fence.Header || h == horizon.Header || h == reaction.Header || slices.Contains(s.internal, h)
}

// kindName returns the name of a kind, or else its header. A sink file takes both.
func (s *skips) kindName(ctx context.Context, h txn.Header) string {
	ctx, cancel := context.WithTimeout(ctx, namesWait)
	defer cancel()
	if log, is := s.log.(describedLog); is {
		if names, err := log.Kinds(ctx); err == nil && names[h] != "" {
			return names[h]
		}
	}
	return strconv.Itoa(int(h))
}

// takesLocks reports whether a transaction has other locks than those of its idempotency key and its trace context.
// The locks with which Waltz's tools keep their place, as in an import, don't count.
func takesLocks(c *waltz.Committed) bool {
	if c.Took(waltz.LockName(txn.BookkeepingLock).ID(0)) {
		return false
	}
	key := uint64(txn.HashKey([]byte(c.Key)))
	locks := slices.DeleteFunc(c.LockHashes(), func(hash uint64) bool { return hash == key })
	if trace, has := c.TraceContext(); has {
		return len(locks) > len(trace.Locks())
	}
	return len(locks) > 0
}
