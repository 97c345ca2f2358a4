package replication_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// storage is a replication.Storage in memory that follows the rules of the protocol. Tests can
// switch failures on and off. Answers come from a goroutine of their own, in order, like
// those of a real storage.
type storage struct {
	mu      sync.Mutex
	state   *session.ReplicaState
	log     []record.Frame // one record each
	down    error          // every call fails
	held    bool           // appends are taken, but not answered
	waiting []func()       // answers that are held back
	answers chan func()
	fullAt  int   // appends are refused when the log has this many records; 0 means never
	refused int   // number of appends refused for that
	stuck   error // what Full returns

	confirms  int    // number of calls of Confirm
	confirmed func() // called by Confirm
	cuts      int    // number of calls of Truncate
	copies    int    // number of calls of Copy
	reads     int
	opens     int
	asks      int           // number of times that it was asked what it has promised
	largest   int           // size in bytes of the largest append
	busy      bool          // TryAppend returns ErrBusy
	crowded   bool          // appends are refused as ErrBusy
	crowds    int           // number of appends refused for that
	crowdLate bool          // crowded refuses by the answer, not by Append
	mum       bool          // Read waits until its context ends
	waited    int           // number of reads that did
	late      bool          // fullAt refuses by the answer, not by Append
	hung      chan struct{} // every call waits for its context, until this is closed
	delay     time.Duration // of each read
	damaged   [2]txn.ID     // these records can't be read, if the second is not 0
	garbled   bool          // ReadWithoutData returns damaged records
	mute      bool          // Confirm answers as if nothing had been promised since
	trims     int           // number of calls of Trim
	noTrim    bool          // Trim fails
	setting   string        // of the last Trim
	fullBelow txn.ID        // Copy fails until the replica begins here
}

var (
	errFull  = fmt.Errorf("write: %w", session.ErrFull)
	errBroke = errors.New("disk is broken")
)

// Full implements replication.Fuller.
func (s *storage) Full() (err error) {
	s.set(func() { err = s.stuck })
	return err
}

func newStorage(incarnation session.Incarnation) *storage {
	s := &storage{answers: make(chan func(), 1024)}
	s.state = session.NewReplicaState(0, session.Identity{Incarnation: incarnation, Start: 1})
	go func() {
		for f := range s.answers {
			f()
		}
	}()
	return s
}

func (s *storage) stop() { close(s.answers) }

func (s *storage) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *storage) restart() { s.set(func() { s.state.Self.Start++; s.down = nil }) }

func (s *storage) wipe(incarnation session.Incarnation) {
	s.set(func() {
		s.state = session.NewReplicaState(0, session.Identity{Incarnation: incarnation, Start: 1})
		s.log = nil
	})
}

// release gives the answers that were held back.
func (s *storage) release() {
	s.set(func() {
		s.held = false
		for _, f := range s.waiting {
			s.answers <- f
		}
		s.waiting = nil
	})
}

// hang waits as long as the storage does not answer.
func (s *storage) hang(ctx context.Context) error {
	var hung chan struct{}
	s.set(func() { hung = s.hung })
	if hung == nil {
		return nil
	}
	select {
	case <-hung:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *storage) Open(ctx context.Context, m session.Open) (p session.Promise, err error) {
	if err := s.hang(ctx); err != nil {
		return p, err
	}
	s.set(func() {
		s.opens++
		if err = s.down; err == nil {
			if _, err = s.state.CheckOpen(m); err == nil {
				s.state.ApplyPromise(m.Session)
				p = s.state.Promise()
			}
		}
	})
	return p, err
}

func (s *storage) Truncate(_ context.Context, m session.Truncate) (err error) {
	s.set(func() {
		if err = s.down; err == nil {
			s.cuts++
			if _, err = s.state.CheckTruncate(m); err == nil {
				s.state.ApplyTruncate(m.Last)
				s.log = s.log[:s.state.Last+1]
			}
		}
	})
	return err
}

func (s *storage) Copy(_ context.Context, m session.Copy) (err error) {
	s.set(func() {
		if err = s.down; err != nil {
			return
		}
		if s.state.Start < s.fullBelow {
			err = errBroke
			return
		}
		s.copies++
		span, _ := m.Records.Check()
		var write bool
		if write, err = s.state.CheckCopy(&m, span); write {
			s.add(m.Records, span)
		}
	})
	return err
}

func (s *storage) Install(_ context.Context, m session.Install) (err error) {
	s.set(func() {
		if err = s.down; err == nil {
			if _, err = s.state.CheckInstall(m); err == nil {
				s.state.ApplyInstall(m.Session)
			}
		}
	})
	return err
}

func (s *storage) Confirm(ctx context.Context, m session.Confirm) (err error) {
	if err := s.hang(ctx); err != nil {
		return err
	}
	s.set(func() {
		asked := m.Session == 0
		if asked {
			s.asks++
		}
		if err = s.down; err == nil && asked {
			err = s.state.CheckConfirm(m)
		} else if err == nil {
			s.confirms++
			if s.confirmed != nil {
				s.confirmed()
			}
			if !s.mute {
				err = s.state.CheckConfirm(m)
			}
		}
	})
	return err
}

func (s *storage) add(f record.Frame, span record.Span) {
	s.state.ApplyRecords(f, span)
	for len(f) > 0 {
		n := f.TrustedLen()
		s.log = append(s.log, f[:n])
		f = f[n:]
	}
}

// TryAppend implements replication.Trier.
func (s *storage) TryAppend(m session.Append, done func(session.Appended, error)) error {
	busy := false
	if s.set(func() { busy = s.busy }); busy {
		return session.ErrBusy
	}
	return s.Append(context.Background(), m, done)
}

func (s *storage) Append(_ context.Context, m session.Append, done func(session.Appended, error)) (err error) {
	s.set(func() {
		if err = s.down; err != nil {
			return
		}
		if s.crowded {
			s.crowds++
			if !s.crowdLate {
				err = session.ErrBusy
				return
			}
			a := session.Appended{Replica: s.state.Self, Last: s.state.Last}
			s.answers <- func() { done(a, session.ErrBusy) }
			return
		}
		span, _ := m.Records.Check()
		write, refused := s.state.CheckAppend(&m, span)
		if s.fullAt > 0 && len(s.log) >= s.fullAt && write {
			s.refused++
			if !s.late {
				err = errFull
				return
			}
			refused, write = errFull, false
		}
		s.largest = max(s.largest, len(m.Records))
		if write {
			s.add(m.Records, span)
			s.state.ApplyCommitted(m.Committed)
		}
		a := session.Appended{Replica: s.state.Self, Last: s.state.Last}
		answer := func() { done(a, refused) }
		if s.held {
			s.waiting = append(s.waiting, answer)
			return
		}
		s.answers <- answer
	})
	return err
}

func (s *storage) Read(ctx context.Context, _ txn.Partition, first, last txn.ID, bytesMax int) (f record.Frame, err error) {
	if err := s.hang(ctx); err != nil {
		return nil, err
	}
	var delay time.Duration
	mum := false
	s.set(func() { delay, mum = s.delay, s.mum })
	if mum {
		<-ctx.Done()
		s.set(func() { s.waited++ })
		return nil, ctx.Err()
	}
	if delay > 0 {
		<-time.After(delay)
	}
	s.set(func() {
		s.reads++
		if err = s.down; err != nil {
			return
		}
		if first < s.state.Start {
			err = &session.TrimmedError{Start: s.state.Start}
			return
		}
		last = min(last, txn.ID(len(s.log)-1))
		if first > last {
			err = errors.New("not here")
			return
		}
		if d := s.damaged; d[1] > 0 && first <= d[1] && last >= d[0] {
			if first >= d[0] {
				err = fmt.Errorf("segment: %w", &record.CorruptError{Reason: "checksum"})
				return
			}
			last = d[0] - 1
		}
		for id := first; id <= last && (len(f) == 0 || len(f)+len(s.log[id]) <= bytesMax); id++ {
			f = append(f, s.log[id]...)
		}
	})
	return f, err
}

func (s *storage) At(_ context.Context, _ txn.Partition, t txn.Timestamp) (id txn.ID, err error) {
	s.set(func() {
		for int(id) < len(s.log) {
			r, _, _ := record.Decode(s.log[id])
			if r.Time >= t {
				break
			}
			id++
		}
	})
	return id, s.down
}

func (s *storage) last() (last txn.ID) {
	s.set(func() { last = s.state.Last })
	return last
}

func (s *storage) bytes() (b []byte) {
	s.set(func() {
		for _, f := range s.log {
			b = append(b, f...)
		}
	})
	return b
}
