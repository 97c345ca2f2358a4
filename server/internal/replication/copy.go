package replication

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// sendCopy copies one message of records from one storage to another. Meanwhile the next
// records are read.
func (s *Session) sendCopy(o session.SendCopy, sources []string) {
	got := s.fetch(o, sources)
	if got.err != nil {
		s.notRead(o, got.err)
		return
	}
	s.mu.Lock()
	s.copiedLocked(o.Storage, len(got.frame), o.First, o.Last)
	s.mu.Unlock()
	o.Message.Records = got.frame
	s.call(o.Storage, o)
}

// notRead handles records that no storage can give. In an open session, only the replica
// that lacks them fails, and appends go on without it. While the session opens, the
// source has the log that was chosen. If the source fails, so does the opening. But a
// source that only has damaged records does not count as failed.
func (s *Session) notRead(o session.SendCopy, err error) {
	if !s.isOpen() && !record.IsCorrupt(err) {
		s.replicaFailed(o.From, err)
	}
	s.replicaFailed(o.Storage, err)
}

// chunk is a message of records that are read for a copy to a storage.
type chunk struct {
	first txn.ID
	done  chan struct{} // closed when the next fields are set
	frame record.Frame
	last  txn.ID
	err   error
}

// fetch returns records for a copy: at least the first one, and as many as fit into one
// message. Then it begins to read what follows, so that one storage reads while another
// writes. For each storage there is at most one such read, running or finished.
func (s *Session) fetch(o session.SendCopy, sources []string) *chunk {
	s.mu.Lock()
	c := s.mu.ahead[o.Storage]
	s.mu.Unlock()
	if c != nil {
		<-c.done // it ends after Config.AnswerMax at the latest
	}
	if c == nil || c.first != o.First || c.err != nil {
		c = &chunk{first: o.First, done: make(chan struct{})}
		s.read(c, o.Last, sources)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.ahead, o.Storage)
	if c.err == nil && c.last < o.Last && s.mu.err == nil {
		next := &chunk{first: c.last + 1, done: make(chan struct{})}
		s.mu.ahead[o.Storage] = next
		s.goDo(func() { s.read(next, o.Last, sources) })
	}
	return c
}

// read reads a chunk from the first of the sources that can give it.
func (s *Session) read(c *chunk, last txn.ID, sources []string) {
	defer close(c.done)
	ctx, cancel := context.WithTimeoutCause(s.ctx, s.c.AnswerMax, s.noAnswer())
	defer cancel()
	var errs []error
	for _, name := range sources {
		err := errUnreachable
		if from, ok := s.c.Storage(name); ok {
			c.frame, err = from.Read(ctx, s.c.Partition, c.first, last, s.c.CopyMax)
		}
		if err == nil {
			err = s.ours(c.frame)
		}
		if err == nil {
			c.last, err = lastOf(c.frame, c.first, last)
		}
		if err == nil {
			return
		}
		errs = append(errs, fmt.Errorf("copy from storage %s: %w", name, err))
	}
	c.err = errors.Join(errs...)
}

// lastOf returns the last ID of records that were read to be copied. They must begin with
// first and not go beyond last.
func lastOf(frame record.Frame, first, last txn.ID) (txn.ID, error) {
	span, err := frame.Check()
	if err == nil && (span.First != first || span.Last > last) {
		err = fmt.Errorf("got transactions %d to %d of %d to %d", span.First, span.Last, first, last)
	}
	return span.Last, err
}

// copying describes the records that a replica got from others.
type copying struct {
	began time.Time
	said  time.Time // when it was last logged
	from  txn.ID
	bytes int
}

// copyingEvery is how often the log reports on a replica that catches up.
const copyingEvery = 10 * time.Second

// copiedLocked notes that a replica gets records from others, which begin with first. To is
// the last one that it needs.
func (s *Session) copiedLocked(storage string, bytes int, first, to txn.ID) {
	s.mu.copied += uint64(bytes)
	now, c := time.Now(), s.mu.copying[storage]
	if c == nil {
		c = &copying{began: now, from: first}
		s.mu.copying[storage] = c
	}
	if c.bytes += bytes; now.Sub(c.said) >= copyingEvery {
		c.said = now
		s.c.Logger.Info("replica catches up", "storage", storage, "session", int64(s.mu.leader.Session()), "at", int64(first), "to", int64(to), "mb_per_second", c.rate())
	}
}

func (c *copying) rate() int {
	return int(float64(c.bytes) / 1e6 / max(time.Since(c.began).Seconds(), 1e-6))
}

// caughtUpLocked logs that a replica is current, if it got records from others.
func (s *Session) caughtUpLocked(l *link) {
	if c := s.mu.copying[l.name]; c != nil && l.progress.Current() {
		delete(s.mu.copying, l.name)
		s.c.Logger.Info("replica has caught up", "storage", l.name, "session", int64(s.id), "from", int64(c.from),
			"bytes", c.bytes, "took", time.Since(c.began), "mb_per_second", c.rate())
	}
}
