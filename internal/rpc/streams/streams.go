// Package streams runs the two-way streams of a gRPC service, and ends them when the
// service stops.
//
// The goroutine of the gRPC handler sends the answers, and a second goroutine receives. It
// can't be the other way round: a receive that waits for a message ends only when the
// handler has returned.
package streams

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Group has all two-way streams of a service. Use New to make one. All methods may be
// called concurrently.
type Group struct {
	running context.Context // ends when Stop is called
	stop    context.CancelFunc
	stopped error

	mu        sync.Mutex
	closed    bool           // guarded by mu
	receivers sync.WaitGroup // nothing is added once closed is set
}

// New returns a group without streams. stopped is the error with which Close refuses streams
// and Stop ends them.
func New(stopped error) *Group {
	g := &Group{stopped: stopped}
	g.running, g.stop = context.WithCancel(context.Background())
	return g
}

// Running returns a context that ends when Stop is called.
func (g *Group) Running() context.Context { return g.running }

// Close refuses new streams. The others go on until Stop is called.
func (g *Group) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

// Go starts a goroutine that receives from a stream, unless Close or Stop was called.
func (g *Group) Go(receive func()) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return g.stopped
	}
	g.receivers.Go(receive)
	return nil
}

// endMax is how long Stop waits for the streams to end.
const endMax = time.Second

// Stop refuses new streams, ends the others and waits for them. It waits for a second at
// most, and not after ctx has ended: if the other side does not read its answers, a stream
// ends only with the gRPC server.
func (g *Group) Stop(ctx context.Context) {
	g.Close()
	g.stop()
	ctx, cancel := context.WithTimeout(ctx, endMax)
	defer cancel()
	ended := make(chan struct{})
	go func() { // ends with the last stream
		g.receivers.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// Stream says how to serve one stream.
type Stream struct {
	// Receive takes messages until the other side ends the stream. Then it returns nil.
	Receive func() error
	// Send sends the answers that there are, and may wait for the other side. It returns
	// true if everything that was received has been answered.
	Send func() (done bool, err error)
	// Wake is readable when there is something to send.
	Wake <-chan struct{}
	// Look is called before Send whenever Tick is readable. Both may be nil.
	Look func()
	Tick <-chan time.Time
}

// Serve serves a stream. The stream's handler calls it, with the context of the stream. It
// returns when the other side has ended the stream and has all answers, when there is an
// error, or when Stop is called.
func (g *Group) Serve(ctx context.Context, s Stream) error {
	received := make(chan error, 1)
	if err := g.Go(func() { received <- s.Receive() }); err != nil {
		return err
	}
	for {
		select {
		case <-s.Wake:
		case <-s.Tick:
			s.Look()
		case err := <-received:
			if err != nil {
				return err
			}
			received = nil
		case <-g.running.Done():
			_, err := s.Send()
			return errors.Join(err, g.stopped)
		case <-ctx.Done():
			return ctx.Err()
		}
		done, err := s.Send()
		if err != nil || done && received == nil {
			return err
		}
	}
}
