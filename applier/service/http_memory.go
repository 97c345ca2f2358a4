package service

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/waltz-log/waltz/admission"
)

const (
	// smallBody is the size up to which admission.RequestBytes covers a body.
	smallBody = 1 << 10
	// A sender that takes longer than promptTime keeps only the memory of what it has sent.
	promptTime = 100 * time.Millisecond
	// A sender that takes longer than stallTime for stallBytes is cut off if other bodies are waiting for memory.
	stallTime  = time.Second
	stallBytes = 16 << 10
)

// countedBody reads a body within the memory budget. It waits for the memory of the whole body before it
// reads on. If bodies took their memory piece by piece, half-read ones would fill the budget.
type countedBody struct {
	io.ReadCloser
	gate     *admission.Gate
	request  *http.Request
	writer   http.ResponseWriter
	deadline time.Time

	mu      sync.Mutex // held during a wait for memory, too
	place   *admission.Place
	cancel  context.CancelFunc
	arrived int           // bytes
	waited  time.Duration // for memory
	timer   *time.Timer   // nil once the body has ended
	slow    bool          // it holds only the memory of what has arrived
	checked int           // the bytes that had arrived when the sender last made progress
	stalled time.Duration // the sender's time since then, in whole periods of promptTime
	cutOff  bool
}

// countBody returns the body of a request. The caller must call leave when it has answered.
func (s *Service) countBody(w http.ResponseWriter, r *http.Request) *countedBody {
	return &countedBody{
		ReadCloser: http.MaxBytesReader(w, cmp.Or[io.ReadCloser](r.Body, http.NoBody), bodyMax),
		gate:       s.counters.gate, request: r, writer: w, deadline: time.Now().Add(s.current().requestMax),
	}
}

func (b *countedBody) Read(to []byte) (int, error) {
	n, readErr := b.ReadCloser.Read(to)

	b.mu.Lock()
	defer b.mu.Unlock()
	b.arrived += n
	if b.arrived <= smallBody {
		return n, readErr
	}

	began := time.Now()
	err := b.reserveLocked(readErr)
	b.waited += time.Since(began)
	if err != nil {
		b.stopTimerLocked()
		return n, err
	}
	return n, readErr
}

func (b *countedBody) reserveLocked(readErr error) error {
	first := b.place == nil
	if first {
		var ctx context.Context
		var err error
		ctx, b.cancel = context.WithDeadline(b.request.Context(), b.deadline)
		if b.place, err = b.gate.Enter(ctx, admission.Request{Bytes: admission.RequestBytes}); err != nil {
			return err
		}
	}

	switch {
	case b.cutOff:
		return admission.ErrMemory
	case errors.Is(readErr, io.EOF):
		b.stopTimerLocked()
		return b.place.Reserve(bodyCopies * b.arrived)
	case readErr != nil:
		return readErr
	case b.slow:
		return b.place.Reserve(b.arrived)
	case !first:
		return nil
	}

	expected := bodyMax
	if length := b.request.ContentLength; length > 0 && length < bodyMax {
		expected = int(length)
	}
	if err := b.place.Reserve(bodyCopies * expected); err != nil {
		return err
	}
	b.timer = time.AfterFunc(promptTime, b.watchSender)
	return nil
}

// watchSender keeps a slow sender from holding memory that others need.
func (b *countedBody) watchSender() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.timer == nil || b.request.Context().Err() != nil {
		return
	}

	if !b.slow {
		b.slow = true
		_ = b.place.Reserve(b.arrived) // it is less than before, so it neither waits nor fails
	}

	b.stalled += promptTime
	if b.arrived-b.checked >= stallBytes {
		b.checked = b.arrived
		b.stalled = 0
	}
	if b.stalled >= stallTime && b.gate.LacksMemory() {
		b.cutOff = true
		unlimitedOf(b.writer, b.request).setBodyDeadline(time.Now())
		return
	}
	b.timer.Reset(promptTime)
}

func (b *countedBody) stopTimerLocked() {
	if b.timer != nil {
		b.timer.Stop()
		b.timer = nil
	}
}

// discard prepares the connection for a refusal. Call it after leave.
func (b *countedBody) discard() {
	if b.cutOff && b.request.ProtoMajor == 1 { // the deadline may have ended the connection's context
		b.writer.Header().Set("Connection", "close")
		return
	}

	// Many clients read no answer before they have sent their body.
	unlimitedOf(b.writer, b.request).setBodyDeadline(time.Now().Add(stallTime))
	_, _ = io.Copy(io.Discard, b.ReadCloser)
}

// leave gives the memory back. Further calls do nothing.
func (b *countedBody) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.stopTimerLocked()
	b.place.Leave()
	if b.cancel != nil {
		b.cancel()
	}
}
