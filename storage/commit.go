package storage

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
)

// batch is what goes into the journal as one group, with the calls that wait for it.
type batch struct {
	group   *journal.Group
	steps   []step
	appends int  // number of frames in the group
	roll    bool // begin the next journal file first, if it is ready
}

// step is the part of a batch that belongs to one message.
type step struct {
	r    *replica
	e    journal.Entry // without its body; if Kind is 0, nothing is written
	body int           // offset of the body in the group
	len  int
	last session.Appended // the answer, once the group is durable
	done func(session.Appended, error)
}

// groupBytes is the initial capacity of a group.
const groupBytes = journal.Block

func (s *Storage) newBatch() *batch {
	return &batch{group: journal.NewGroup(s.buffers, groupBytes)}
}

// bytes returns the size of the group, or 0 if it has no entries.
func (b *batch) bytes() int {
	if b.group.Empty() {
		return 0
	}
	return b.group.Bytes()
}

// enqueueLocked puts the entry of a message into the queue and updates Next of the replica.
// done is called when this entry and all earlier ones are on the disk. If e.Kind is 0,
// nothing is written, but done is still called only after all earlier entries.
func (s *Storage) enqueueLocked(r *replica, e journal.Entry, done func(session.Appended, error)) {
	b := s.mu.queue
	st := step{r: r, e: e, len: len(e.Body), done: done}
	if e.Kind != 0 {
		st.body = b.group.Add(e)
		if r != nil {
			r.Queue(&e)
		}
		st.e.Body = nil
	}
	if e.Kind == journal.Records {
		s.mu.space.accepted += int64(st.len)
	}
	b.steps = append(b.steps, st)
	if s.mu.idle {
		s.wakeCommitterLocked()
	}
}

func (s *Storage) wakeCommitterLocked() {
	parallel.Wake(s.mu.wake)
}

// commitLoop writes the queue to the journal. Each group has everything that arrived while
// the last group was being synced. The loop ends when the storage has failed, or when it is
// closed and the queue is empty.
func (s *Storage) commitLoop() {
	crowded := false
	for {
		b := s.take(crowded)
		if b == nil {
			return
		}
		crowded = b.crowded()
		if err := s.commit(b); err != nil {
			s.giveUp(b, err)
			return
		}
		s.publish(b)
		s.reuse(b)
	}
}

// take waits for something to write and returns it. It returns nil when the storage was
// closed or has failed. If the last batch was crowded, take calls gather first.
func (s *Storage) take(crowded bool) *batch {
	for {
		if crowded {
			s.gather()
		}
		s.mu.Lock()
		if b := s.mu.queue; len(b.steps) > 0 && s.mu.err == nil {
			s.mu.queue, s.mu.spare = s.mu.spare, nil
			if s.mu.queue == nil {
				s.mu.queue = s.newBatch()
			}
			s.mu.idle = false
			s.shrunkLocked() // the queue has room while this batch is written
			s.mu.Unlock()
			return b
		}
		if s.mu.closed || s.mu.err != nil {
			s.mu.Unlock()
			s.drain()
			return nil
		}
		s.mu.idle = true
		s.mu.Unlock()
		<-s.mu.wake
	}
}

// gather lets other goroutines run as long as they add to the queue. Each partition has
// its own goroutine that appends, and some of them may be ready to append but not running.
// Without gather they would miss this group, and 64 partitions would need up to twice as
// many syncs as one partition. With gather they need about as many. If no goroutine is
// ready, gather costs almost nothing.
func (s *Storage) gather() {
	for before := 0; ; {
		runtime.Gosched()
		s.mu.Lock()
		now, bytes := len(s.mu.queue.steps), s.mu.queue.bytes()
		s.mu.Unlock()
		if now == before || bytes >= gatherBytes {
			return
		}
		before = now
	}
}

// gatherBytes is the size of the queue at which gather stops. Writing a larger group takes
// longer than its sync, so waiting for more appends saves little.
const gatherBytes = 1 << 20

// crowded reports whether a batch holds messages for several replicas.
func (b *batch) crowded() bool {
	for i := range b.steps {
		if b.steps[i].r != b.steps[0].r {
			return true
		}
	}
	return false
}

// commit writes a batch to the journal. While the disk is full, it waits and tries again.
func (s *Storage) commit(b *batch) error {
	if err := s.rollFor(b); err != nil || b.group.Empty() {
		return err
	}
	file, waited := s.journal.Current(), false
	for {
		began := time.Now()
		err := s.journal.Commit(b.group)
		if now := s.journal.Current(); now != file { // also after an error: a checkpoint makes room
			file = now
			s.requestCheckpoint()
		}
		if err == nil {
			if waited {
				s.setJournalFull(&s.mu.full.writing, nil)
			}
			if s.o.Events.Committed != nil {
				s.o.Events.Committed(time.Since(began), b.group.Bytes(), b.appends)
			}
			return nil
		}
		if !journal.IsFull(err) {
			return err
		}
		waited = true
		s.setJournalFull(&s.mu.full.writing, err)
		if retry.Sleep(s.ctx, s.o.RetryInterval) != nil {
			return err
		}
	}
}

// rollFor begins the next journal file if a batch asks for it, and nobody has to wait for that.
func (s *Storage) rollFor(b *batch) error {
	if !b.roll || !s.journal.Prepared() {
		return nil
	}
	if err := s.journal.Roll(); err != nil && !journal.IsFull(err) {
		return err
	}
	s.requestCheckpoint()
	return nil
}

// publish updates Now of the replicas, since the batch is on the disk, and answers the
// calls that wait for it.
func (s *Storage) publish(b *batch) {
	s.mu.Lock()
	cost := 0 // the frames of a group share its memory, so each counts an equal part of it
	if b.appends > 0 {
		cost = b.group.Bytes() / b.appends
	}
	for i := range b.steps {
		s.applyLocked(b, &b.steps[i], cost)
	}
	s.mu.stats.committed(b)
	s.shrunkLocked()
	if s.mu.backlog >= s.o.FlushBytes {
		s.mu.want.flush = true
		s.wakeFlusher()
	}
	s.mu.Unlock()
	for i := range b.steps {
		if st := &b.steps[i]; st.done != nil {
			st.done(st.last, nil)
		}
	}
}

func (s *Storage) applyLocked(b *batch, st *step, cost int) {
	if st.r == nil {
		return
	}
	switch st.e.Kind {
	case 0, journal.State: // nothing moves
	case journal.Records:
		st.e.Body = b.group.Body(st.body, st.len)
		st.r.Apply(&st.e, replicas.Chunk{Frame: st.e.Body, Buffer: b.group.Buffer(), At: journal.Place{File: s.journal.Current()}, Cost: cost})
		s.mu.backlog += cost
		s.mu.space.published += int64(st.len)
	case journal.Flushed:
		st.r.Synced = max(st.r.Synced, min(st.e.Last, st.r.InSegments))
	case journal.Trim:
		st.e.Body = b.group.Body(st.body, st.len)
		s.mu.backlog -= st.r.Apply(&st.e, replicas.Chunk{})
		s.noteTrimLocked(st.r)
	default:
		s.mu.backlog -= st.r.Apply(&st.e, replicas.Chunk{})
	}
	if st.e.Kind == journal.Gone {
		delete(s.mu.replicas, st.r.Now.Partition)
	}
	st.last = session.Appended{Replica: st.r.Now.Self, Last: st.r.Now.Last}
}

// shrunkLocked wakes everyone who is waiting for room.
func (s *Storage) shrunkLocked() {
	if s.mu.waiting == 0 {
		return
	}
	s.mu.waiting = 0
	close(s.mu.room)
	s.mu.room = make(chan struct{})
}

// reuse releases the group, and keeps the list of steps for a later batch. That batch gets
// another buffer of the same size, because the replicas use this one until its records are in
// segments.
func (s *Storage) reuse(b *batch) {
	clear(b.steps)
	b.group.Release()
	next := &batch{group: journal.NewGroup(s.buffers, b.group.Bytes()), steps: b.steps[:0]}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.spare == nil {
		s.mu.spare = next
	}
}

// giveUp ends the commit loop after an error and answers all calls that wait. Nobody knows
// whether the entries of b are on the disk. A storage that is closed while the disk is full
// has not failed.
func (s *Storage) giveUp(b *batch, err error) {
	s.mu.Lock()
	closed := s.mu.closed && s.mu.err == nil
	s.mu.Unlock()
	if !closed || !journal.IsFull(err) && !errors.Is(err, context.Canceled) {
		s.fail(err)
	}
	s.refuse(b)
	s.drain()
}

// drain refuses everything that is still in the queue when the storage has ended.
func (s *Storage) drain() {
	s.mu.Lock()
	b := s.mu.queue
	s.mu.queue = s.newBatch()
	s.mu.Unlock()
	s.refuse(b)
}

func (s *Storage) refuse(b *batch) {
	err := s.Err()
	if err == nil {
		err = ErrClosed
	}
	for i := range b.steps {
		if st := &b.steps[i]; st.done != nil {
			st.done(session.Appended{}, err)
		}
	}
}
