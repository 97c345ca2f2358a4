package httpserver

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"os/signal"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

const (
	// DelayDefault lets a balancer that checks each second see two failures.
	DelayDefault = 3 * time.Second

	leaveMax    = time.Second           // for clients to close their connections
	leaveLook   = 10 * time.Millisecond // between two looks whether they have
	requestsMin = 10 * time.Second      // for the requests that were accepted before the port was closed
)

// Stop describes how a server stops.
type Stop struct {
	// Begin makes the readiness check fail, and returns since when it does. Delay and Max count from then. It is required.
	Begin func() time.Time
	// Delay is how long the port stays open. It takes at most half of Max, because the last requests need time, too.
	// The default is [DelayDefault]. With a negative value, there is none.
	Delay time.Duration
	// RequestMax is how long the accepted requests may take after that. They get at least 10 seconds.
	RequestMax time.Duration
	// Max limits the whole stop. With 0, there is no such limit.
	Max time.Duration
}

// Run serves until ctx ends, and then drains the server. running ends if the program can no longer work, and then Run
// only finishes the requests that it has accepted.
//
// Somebody who presses Ctrl-C should not wait for a balancer, but a context does not tell which signal has ended it.
// So a server with a delay takes the first SIGINT itself, and then stops without the delay.
func (s *Server) Run(ctx, running context.Context, l net.Listener, stop Stop) error {
	defer s.Close() //nolint:errcheck // it fails only if the listener is closed already

	stop.Delay = cmp.Or(stop.Delay, DelayDefault)
	stop.Max = cmp.Or(stop.Max, math.MaxInt64)
	patient := running
	if stop.Delay > 0 {
		var release context.CancelFunc
		patient, release = signal.NotifyContext(running, os.Interrupt)
		defer release()
		context.AfterFunc(patient, release)
	}

	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	select {
	case err := <-served:
		return fmt.Errorf("serve HTTP: %w", err)
	case <-ctx.Done():
	case <-patient.Done():
	}

	s.drain(running, patient, stop)
	<-served //nolint:errcheck // the drain has ended the server
	return nil
}

// drain ends the server so that no request is lost. patient ends when nobody should wait for a balancer.
//
// Shutdown alone is not enough. A balancer keeps sending requests until it has seen the readiness check fail. And
// Shutdown closes idle connections, so a client that begins to send on one at that moment gets no answer. Therefore
// the answers first say "Connection: close", and the port stays open until clients and balancers have left.
func (s *Server) drain(running, patient context.Context, stop Stop) {
	s.draining.Store(true)
	began := stop.Begin()

	s.letLeave(running, min(leaveMax, stop.Max/2-time.Since(began)))
	if s.InUse.Load() {
		_ = retry.Sleep(patient, min(stop.Delay, stop.Max/2)-time.Since(began)) // an error only ends the delay early
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(running), min(max(requestsMin, stop.RequestMax), stop.Max-time.Since(began)))
	defer cancel()
	if err := s.Shutdown(ctx); err != nil {
		s.ErrorLog.Print("HTTP requests were still running at the end of the stop, and are cut off: ", err)
	}
}

// letLeave waits until all clients have closed their connections, for a limited time.
func (s *Server) letLeave(ctx context.Context, most time.Duration) {
	for end := time.Now().Add(most); s.open.Load() > 0 && ctx.Err() == nil && time.Now().Before(end); {
		_ = retry.Sleep(ctx, leaveLook) // the loop sees the end of ctx
	}
}
