// Package replication opens and runs store sessions. A store session is the time during which
// one server owns one partition.
//
// The rules of the protocol are in [session.Leader] and in docs/internals/replication.md. [flow.Flow]
// decides which records each replica gets. This package carries out what they decide: it
// changes the metadata, sends messages to the storages and passes on their answers. It adds
// goroutines and limits, but no rules. As in the protocol, M is the partition's entry in the
// metadata.
//
//	ask → claim → promise → choose → install → record → open
//
//	open ⇄ stalled   full disks keep a majority from taking appends
//	open → ended     another session took over, the metadata says so, no
//	                 majority answers, or Close was called
//
// A session that has ended never opens again. The server opens a new one. Records that
// were appended and not committed are then unanswered, not refused. The log of the next
// session shows which of them were committed.
//
// No goroutine owns a session. A mutex protects the leader and the flow. It is held for short
// computations only, never during a call to a storage. So the caller of Append puts the
// records directly into the storage's queue, and the goroutine that receives the
// storage's answer calls Events.Committed. An owner goroutine in between would add two
// goroutine switches to every group. Each takes 5 to 10 µs when the process is idle. Slow
// calls (to the metadata, to open and to copy) run in goroutines of their own, which end
// with the session.
//
// A majority confirms where the log ends before the server tells a client. So a server that was
// replaced and has not noticed can't answer from its old session.
package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

var (
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("store session is closed")
	// ErrNoMajority means that fewer than a majority of the members answer.
	ErrNoMajority = errors.New("no majority of storages answers")
	// ErrNoAnswer means that a storage has not answered a message in time.
	ErrNoAnswer = errors.New("no answer")
)

// Session is an open store session. Append must not be called concurrently with itself.
// All other methods may be called concurrently.
type Session struct {
	c        Config
	ctx      context.Context // ends with the session
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	opened   chan struct{}
	done     chan struct{}
	stalls   chan struct{}
	switches chan struct{}
	confirms chan struct{} // readable when a round should begin

	// These are set before Open returns, and never change.
	id       txn.SessionID
	start    session.Opened // where the log ended when the session opened
	highTime txn.Timestamp  // of the last record before the session
	sealed   bool

	mu struct {
		sync.Mutex
		leader    *session.Leader
		version   metadata.Version // of M as last read or written
		flow      *flow.Flow
		links     []*link   // replicas that take appends
		current   []*sender // those that get new groups directly
		isOpen    bool
		closing   bool
		err       error               // why the session ended
		moved     chan struct{}       // see waitLocked; nil if nobody waits
		lostFrom  time.Time           // when the majority was lost; zero if a majority answers
		stalled   error               // why a majority can't take appends now; nil if it can
		prepared  []string            // see Prepared
		watching  bool                // watch is running
		round     *round              // that runs
		nextRound *round              // that begins after it; nil if nobody waits for one
		troubles  map[string]*trouble // replicas that don't take part, by storage
		ahead     map[string]*chunk   // what is read ahead for copies, by the storage that lacks it
		copying   map[string]*copying // replicas that catch up, by storage
		copied    uint64              // bytes copied to them so far
	}

	told struct { // never locked while mu is held
		sync.Mutex
		committed txn.ID
	}
}

// claimsMax is how many sessions one call of Open may claim.
const claimsMax = 100

// Open claims the next session of a partition and opens it. If the metadata changes
// meanwhile, or the replica with the chosen log fails, Open claims a new number and tries
// again, up to 100 times or until ctx ends. Errors wrap those of package session, such as
// [session.ErrReassigned].
func Open(ctx context.Context, c Config) (*Session, error) {
	c, err := c.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("open store session of partition %d: %w", c.Partition, err)
	}
	for range claimsMax {
		s := newSession(ctx, c)
		if err = s.open(ctx); err == nil {
			return s, nil
		}
		s.finish(err)
		s.wg.Wait()
		if !session.ClaimAnew(err) || retry.Sleep(ctx, c.Backoff) != nil {
			break
		}
	}
	return nil, fmt.Errorf("open store session of partition %d: %w", c.Partition, err)
}

func newSession(ctx context.Context, c Config) *Session {
	s := &Session{c: c, opened: make(chan struct{}), done: make(chan struct{}), stalls: make(chan struct{}, 1), switches: make(chan struct{}, 1), confirms: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.mu.troubles, s.mu.ahead, s.mu.copying = map[string]*trouble{}, map[string]*chunk{}, map[string]*copying{}
	s.mu.flow = flow.New(c.LinkMax)
	return s
}

// open makes one attempt. It returns when the session is open or the attempt has failed.
func (s *Session) open(ctx context.Context) error {
	storages, err := s.storages(ctx)
	if err != nil {
		return err
	}
	setting := s.setting()
	s.mu.Lock()
	leader, first := session.NewLeader(s.c.Partition, s.c.Generation, storages)
	leader.Keep(s.c.Prepared)
	if HoldsMetadata(s.c.Storages) {
		leader.TrustM()
	}
	s.mu.leader = leader
	s.goDo(s.watchM)
	s.stepLater(s.c.AskMax, session.Waited{}) // a storage that is away or slow can't delay the opening for longer
	s.performLocked(first)
	s.performLocked(leader.Step(setting))
	s.mu.Unlock()
	select {
	case <-s.opened:
	case <-s.done:
		return s.Err()
	case <-ctx.Done():
		return s.notOpened(ctx)
	}
	if s.sealed, err = metadata.Sealed(ctx, s.c.Metadata); err != nil { // only now: an earlier answer may be out of date
		return fmt.Errorf("read the seal: %w", err)
	}
	return s.readHighTime(ctx)
}

// Sealed reports whether the log was sealed when the session opened. Then the caller must not append.
func (s *Session) Sealed() bool { return s.sealed }

// storages returns the names of all storages of the cluster. Any of them may know of a
// session that the metadata has lost.
func (s *Session) storages(ctx context.Context) ([]string, error) {
	all := slices.Sorted(maps.Keys(s.c.Storages))
	registered, err := metadata.StorageNames(ctx, s.c.Metadata)
	if err != nil {
		return nil, fmt.Errorf("list the storages: %w", err)
	}
	for _, name := range registered {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all, nil
}

// notOpened returns the error of an attempt that took until ctx ended. It says which
// storages have failed, and why.
func (s *Session) notOpened(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failureLocked(context.Cause(ctx))
}

// readHighTime reads the timestamp of the last committed record. The next timestamp must
// not be below it. If that record is damaged, nobody knows its timestamp, and the session
// goes on without it.
func (s *Session) readHighTime(ctx context.Context) error {
	high := s.High()
	if high < s.Start() { // the storages have no record
		return nil
	}
	f, err := s.Read(ctx, high, high, 1)
	if record.IsCorrupt(err) {
		s.c.Logger.Warn("last transaction is damaged", "session", int64(s.id), "error", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the last transaction: %w", err)
	}
	for r := range f.Trusted() {
		s.highTime = r.Time
	}
	return nil
}

// ID returns the number of the session. It is the stamp of every record that the session
// appends.
func (s *Session) ID() txn.SessionID { return s.id }

// High returns the last transaction in the log when the session opened, or [txn.None] if
// the log was empty. That transaction and all before it are committed.
func (s *Session) High() txn.ID { return s.start.High }

// StampAt returns the stamp of a transaction in the session's log, or 0 for [txn.None].
func (s *Session) StampAt(id txn.ID) txn.SessionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.leader.StampAt(id)
}

// HighTime returns the timestamp of High. It is 0 if the log was empty or that
// transaction is damaged.
func (s *Session) HighTime() txn.Timestamp { return s.highTime }

// Done returns a channel that is closed when the session has ended. Err then returns why.
func (s *Session) Done() <-chan struct{} { return s.done }

// Err returns why the session ended, or nil if it has not ended. After Close it is
// [ErrClosed], unless the session had ended before.
func (s *Session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.err
}

// Close ends the session. It accepts no more appends and waits until everything that was
// appended is committed. Then it waits a little longer for the replicas that are slower
// than the majority, so that the next session has nothing to copy. It returns when all
// goroutines of the session have ended. Close may be called more than once.
//
// If ctx ends before everything is committed, Close returns its error. Close does not
// wait for full storages, but returns an error that wraps [session.ErrFull].
func (s *Session) Close(ctx context.Context) error {
	defer s.wg.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closing = true
	err := s.waitLocked(ctx, func() bool { return s.mu.stalled != nil || s.mu.flow.Empty() })
	if err == nil && !s.mu.flow.Empty() {
		err = s.mu.stalled
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, s.c.HandOverMax)
		defer cancel()
		_ = s.waitLocked(ctx, func() bool { return s.mu.stalled != nil || s.handedOverLocked() })
	}
	s.finishLocked(ErrClosed)
	return err
}

// handedOverLocked reports whether the current replicas have all records, and M records
// them as members of this session.
func (s *Session) handedOverLocked() bool {
	return !slices.ContainsFunc(s.mu.current, func(to *sender) bool {
		return to.progress.Took() < s.mu.flow.Last() || !s.mu.leader.Counts(to.name, to.self)
	})
}

// waitLocked unlocks mu until met returns true or the session has ended. It returns an
// error if ctx ends first. Met is called with mu held, after each wakeLocked.
func (s *Session) waitLocked(ctx context.Context, met func() bool) error {
	for s.mu.err == nil && !met() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if s.mu.moved == nil {
			s.mu.moved = make(chan struct{})
		}
		moved := s.mu.moved
		s.mu.Unlock()
		select {
		case <-moved:
		case <-s.done:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	return nil
}

func (s *Session) wakeLocked() {
	if s.mu.moved != nil {
		close(s.mu.moved)
		s.mu.moved = nil
	}
}

// finish ends the session. Only the first call has an effect.
func (s *Session) finish(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.finishLocked(err)
}

func (s *Session) finishLocked(err error) {
	if s.mu.err != nil {
		return
	}
	s.mu.err, s.mu.stalled = err, nil
	s.cancel()
	close(s.done)
	if s.mu.isOpen {
		s.c.Logger.Info("store session ended", "session", int64(s.mu.leader.Session()), "error", err)
	}
}
