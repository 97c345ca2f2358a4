package replication

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// Trimmer is an optional interface of a Storage. A log with a retention needs it. Its methods may
// be called concurrently.
type Trimmer interface {
	// Trim lets the replica begin at m.Start. When it returns, this is durable.
	Trim(ctx context.Context, m session.Trim) error
	// Suffix estimates the ID from which the rest of the replica has the given size.
	Suffix(ctx context.Context, p txn.Partition, bytes int64) (txn.ID, error)
	// Sum returns the checksum of the records first to last.
	Sum(ctx context.Context, p txn.Partition, first, last txn.ID) ([16]byte, error)
}

var (
	// ErrOtherSum means that a replica's records have another checksum than the expected one.
	ErrOtherSum = errors.New("the records have another checksum")
	// ErrSumDamaged means that damaged records keep a majority from confirming the checksum. A
	// majority has answered, and no replica has another checksum.
	ErrSumDamaged = errors.New("the storages have damaged records")

	errCannotTrim = errors.New("the storage can't trim")
)

// sumMax is how long a replica may take for the checksum of a range. It reads the whole range.
const sumMax = time.Minute

// Start returns the local start: the first transaction that the storages have.
func (s *Session) Start() txn.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.leader.Start()
}

// Trim raises the local start, but not above the last committed transaction. If the log has an
// archive, the caller must have read the records below start back from it. Trim returns when the
// metadata has the start. The replicas get it afterwards, together with [Config.Retention]. With a
// start of 0, they get only that.
func (s *Session) Trim(ctx context.Context, start txn.ID) error {
	s.step(s.setting())
	s.mu.Lock()
	start = min(start, s.mu.leader.Committed())
	s.mu.Unlock()
	s.step(session.Raise{Start: start})

	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.waitLocked(ctx, func() bool { return s.mu.leader.Start() >= start })
	if err == nil && s.mu.leader.Start() < start {
		err = s.mu.err
	}
	if err != nil {
		return fmt.Errorf("trim partition %d to %d: %w", s.c.Partition, start, err)
	}
	return nil
}

// setting returns the present retention as an event for the leader.
func (s *Session) setting() session.Configure {
	if s.c.Retention == nil {
		return session.Configure{}
	}
	setting, segmentBytes := s.c.Retention()
	return session.Configure{Setting: setting, SegmentBytes: segmentBytes}
}

// sendTrim carries out a SendTrim. A replica that takes appends keeps doing so if it can't trim,
// unless it has refused the message.
func (s *Session) sendTrim(o session.SendTrim) {
	err := s.trimReplica(o)
	_, refused := session.Refused(err)
	switch {
	case err == nil:
		s.stepAfter(o.Storage, session.Trimmed{Storage: o.Storage, Replica: o.Message.Replica, Start: o.Message.Start, Revision: o.Revision})
	case refused || len(o.Message.Map) > 0:
		s.replicaFailed(o.Storage, err)
	case s.ctx.Err() == nil:
		s.c.Logger.Warn("replica was not trimmed", "storage", o.Storage, "start", int64(o.Message.Start), "error", err)
		if retry.Sleep(s.ctx, s.c.AnswerMax) == nil {
			s.step(session.NotTrimmed{Storage: o.Storage, Replica: o.Message.Replica})
		}
	}
}

func (s *Session) trimReplica(o session.SendTrim) error {
	storage, ok := s.c.Storage(o.Storage)
	if !ok {
		return errUnreachable
	}
	to, ok := storage.(Trimmer)
	if !ok {
		return errCannotTrim
	}
	ctx, cancel := context.WithTimeoutCause(s.ctx, s.c.AnswerMax, s.noAnswer())
	defer cancel()
	return to.Trim(ctx, o.Message)
}

// checkStart returns a [session.TrimmedError] if a record is below the local start.
func (s *Session) checkStart(id txn.ID) error {
	if start := s.Start(); id < start {
		return &session.TrimmedError{Partition: s.c.Partition, Start: start}
	}
	return nil
}

// Suffix estimates the ID from which the rest of the partition has the given size.
func (s *Session) Suffix(ctx context.Context, bytes int64) (id txn.ID, err error) {
	s.mu.Lock()
	committed := s.mu.leader.Committed()
	s.mu.Unlock()
	err = s.ask(ctx, nil, committed, func(ctx context.Context, r Storage) (n int, err error) {
		from, ok := r.(Trimmer)
		if !ok {
			return 0, errCannotTrim
		}
		id, err = from.Suffix(ctx, s.c.Partition, bytes)
		return 0, err
	})
	if err != nil {
		return txn.None, fmt.Errorf("measure partition %d: %w", s.c.Partition, err)
	}
	return min(id, committed+1), nil
}

// Checksums returns nil if the committed records first to last have the checksum sum on a majority
// of the members. It asks no more replicas than it needs. If one has other records, and no majority
// agrees, the error wraps [ErrOtherSum]. See also [ErrSumDamaged].
func (s *Session) Checksums(ctx context.Context, first, last txn.ID, sum [16]byte) error {
	agreed := map[string]bool{}
	answered := map[string]bool{}
	var errs []error
	for _, l := range s.readers(nil, last) {
		err := s.compareSum(ctx, l, first, last, sum)
		agreed[l.name] = err == nil
		answered[l.name] = err == nil || record.IsCorrupt(err)
		if err != nil {
			errs = append(errs, named(l.name, err))
		} else if s.majority(agreed) {
			return nil
		}
	}
	if s.majority(answered) && !errors.Is(errors.Join(errs...), ErrOtherSum) {
		errs = append(errs, ErrSumDamaged)
	}
	if len(errs) == 0 {
		errs = append(errs, ErrNoMajority)
	}
	return fmt.Errorf("compare transactions %d to %d of partition %d with the storages: %w", first, last, s.c.Partition, errors.Join(errs...))
}

func (s *Session) majority(storages map[string]bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.leader.Majority(func(storage string) bool { return storages[storage] })
}

func (s *Session) compareSum(ctx context.Context, l *link, first, last txn.ID, sum [16]byte) error {
	from, ok := l.storage.(Trimmer)
	if !ok {
		return errCannotTrim
	}
	ctx, cancel := context.WithTimeoutCause(ctx, sumMax, fmt.Errorf("%w for %v", ErrNoAnswer, sumMax))
	defer cancel()
	stop := context.AfterFunc(l.ctx, cancel)
	defer stop()
	got, err := from.Sum(ctx, s.c.Partition, first, last)
	if err == nil && got != sum {
		return ErrOtherSum
	}
	return err
}
