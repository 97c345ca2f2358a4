package host

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/ring"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/internal/rpc/streams"
	"github.com/waltz-log/waltz/proto/storagepb"
	"github.com/waltz-log/waltz/storage"
)

// Append implements the gRPC service. If the storage has no room, the receiver waits. Then
// the flow control of gRPC makes the server wait, too (I9).
func (s *service) Append(stream grpc.BidiStreamingServer[storagepb.AppendRequest, storagepb.AppendResponse]) error {
	st, err := s.of(stream.Context())
	if err != nil {
		return status(err)
	}
	s.servers.Add(1)
	defer s.servers.Add(-1)
	a := &appendStream{storage: st, wake: make(chan struct{}, 1), lanes: map[txn.Partition]*lane{}}
	tick := time.NewTicker(fullEvery)
	defer tick.Stop()
	return status(s.streams.Serve(stream.Context(), streams.Stream{
		Receive: func() error { return a.receive(stream, storagewire.NewGroup(s.pool)) },
		Send:    func() (done bool, err error) { return a.send(stream) },
		Wake:    a.wake,
		Look:    a.lookFull,
		Tick:    tick.C,
	}))
}

// fullEvery is how often the sender checks whether the disk is full. On a full disk, the
// waiting appends get no answer, so the server must be told why.
const fullEvery = 250 * time.Millisecond

// appendStream is a stream of appends from one server.
type appendStream struct {
	storage *storage.Storage
	wake    chan struct{}           // there is something to send
	lanes   map[txn.Partition]*lane // used by the receiver only

	mu         sync.Mutex
	answered   []*lane // lanes with an answer to send
	failed     []storagewire.Failed
	unanswered int

	sending storagewire.Answers // used by the sender only
	full    bool                // used by the sender only; the server was told that the disk is full
}

// lane is the part of a stream that belongs to one partition.
type lane struct {
	stream    *appendStream
	partition txn.Partition
	done      func(session.Appended, error) // one closure for all appends

	// Guarded by appendStream.mu.
	seqs   ring.Queue[uint64] // sequence numbers of appends that wait for the disk
	answer storagewire.Appended
	listed bool // in appendStream.answered
}

func (a *appendStream) lane(p txn.Partition) *lane {
	l := a.lanes[p]
	if l == nil {
		l = &lane{stream: a, partition: p}
		l.done = l.durable
		a.lanes[p] = l
	}
	return l
}

// receive passes appends to the storage until the server ends the stream.
func (a *appendStream) receive(stream grpc.ServerStream, g *storagewire.Group) error {
	defer g.Release()
	for {
		switch err := stream.RecvMsg(g); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		for i := range g.Appends {
			if err := a.append(stream.Context(), g.FirstSeq+uint64(i), &g.Appends[i]); err != nil {
				return err
			}
		}
		g.Release()
	}
}

// append passes one append to the storage. It returns an error only if the stream must end.
func (a *appendStream) append(ctx context.Context, seq uint64, m *session.Append) error {
	l := a.lane(m.Partition)
	l.push(seq) // before the storage can answer
	err := a.storage.Append(ctx, *m, l.done)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	l.takeBack(err)
	return nil
}

func (l *lane) push(seq uint64) {
	l.stream.mu.Lock()
	defer l.stream.mu.Unlock()
	l.seqs.Push(seq)
	l.stream.unanswered++
}

// takeBack answers the append that was pushed last, because the storage has refused it.
func (l *lane) takeBack(err error) {
	a := l.stream
	a.mu.Lock()
	l.failLocked(l.seqs.Remove(l.seqs.Len()-1), err)
	a.mu.Unlock()
	parallel.Wake(a.wake)
}

func (l *lane) failLocked(seq uint64, err error) {
	l.stream.failed = append(l.stream.failed, storagewire.Failed{Partition: l.partition, Seq: seq, Error: failed(err)})
	l.stream.unanswered--
}

// durable takes the answer of the storage to the oldest append that waits in the lane. It
// runs on the goroutine of the storage.
func (l *lane) durable(done session.Appended, err error) {
	a := l.stream
	a.mu.Lock()
	seq := l.seqs.Pop()
	if err != nil {
		l.failLocked(seq, err)
	} else {
		a.unanswered--
		l.answer = storagewire.Appended{Partition: l.partition, Replica: done.Replica, Last: done.Last, Seq: seq}
		if !l.listed {
			l.listed = true
			a.answered = append(a.answered, l)
		}
	}
	a.mu.Unlock()
	parallel.Wake(a.wake)
}

// lookFull tells the server when the disk has become full, and when it has room again.
func (a *appendStream) lookFull() {
	err := a.storage.Full()
	if (err != nil) == a.full {
		return
	}
	a.full = err != nil
	message := ""
	if err != nil {
		message = err.Error()
	}
	a.sending.Full = &message
}

// send sends all new answers in one message. It may wait for the server. It returns true if
// no append is left without an answer.
func (a *appendStream) send(stream grpc.ServerStream) (done bool, err error) {
	a.mu.Lock()
	for i, l := range a.answered {
		a.sending.Appended = append(a.sending.Appended, l.answer)
		l.listed = false
		a.answered[i] = nil
	}
	a.answered = a.answered[:0]
	a.sending.Failed, a.failed = a.failed, a.sending.Failed
	done = a.unanswered == 0
	a.mu.Unlock()
	if a.sending.Empty() {
		return done, nil
	}
	err = stream.SendMsg(&a.sending)
	a.sending.Reset()
	return done, err
}
