// Package sse writes server-sent events. The feeds of the log and of reports share it, so that one
// piece of code in a browser can follow both.
//
// Every feed may send these events:
//
//	problem    why the feed ends, as a problem document
//	offline    the feed is cut off from its source, and keeps trying; also a problem document
//	online     it is no longer cut off
//	heartbeat  nothing is new; a feed may send an event of its own instead
//
// A heartbeat is an event and not a comment, because an EventSource hides comments from its program.
package sse

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
)

// ContentType is the media type of a feed.
const ContentType = "text/event-stream"

const (
	// endWait is how long a feed that ends waits for a slow reader.
	endWait = time.Second
	// keptBytesMax is the largest buffer that a stream keeps for its next events.
	keptBytesMax = 256 << 10
)

// Options are the limits of a stream.
type Options struct {
	// TransferTimeout is how long the caller may take to receive one [Stream.Flush]. Required.
	TransferTimeout time.Duration
	// Stop ends the stream when it is closed. Default: it ends only with its request.
	Stop <-chan struct{}
}

// Stream is the answer to one request. Only the request's goroutine may use it.
type Stream struct {
	// Buffer has what is not written yet. An encoder may append events to it, or a part of one.
	Buffer []byte

	w       http.ResponseWriter
	timeout time.Duration
	ctx     context.Context
	cancel  context.CancelFunc
	watcher sync.WaitGroup
	partial bool // only a part of the last event is written
}

// Open begins an answer with the status 200. Nothing is sent before the first Flush. Call
// [Stream.Close] in the end. For HEAD, the stream has ended already.
func Open(w http.ResponseWriter, r *http.Request, o Options) *Stream {
	problem.SetHeaders(w, ContentType)
	w.Header().Set("X-Accel-Buffering", "no") // for nginx

	s := &Stream{Buffer: []byte("retry: 1000\n"), w: w, timeout: o.TransferTimeout}
	s.ctx, s.cancel = context.WithCancel(r.Context())
	if r.Method == http.MethodHead {
		s.cancel()
	}
	s.watcher.Go(func() {
		select {
		case <-s.ctx.Done():
		case <-o.Stop:
			s.cancel()
		}
		s.writeUntil(time.Now().Add(endWait)) // a write may be waiting for a slow reader
	})
	return s
}

// Context returns a context that ends with the request, or with Options.Stop.
func (s *Stream) Context() context.Context { return s.ctx }

// Event adds an event to the buffer. The id may be empty. None of the three may have a line break.
func (s *Stream) Event(name, id string, data []byte) {
	s.Buffer = fmt.Appendf(s.Buffer, "event: %s\n", name)
	if id != "" {
		s.Buffer = fmt.Appendf(s.Buffer, "id: %s\n", id)
	}
	s.Buffer = fmt.Appendf(s.Buffer, "data: %s\n\n", data)
}

// Heartbeat adds an event that says that nothing is new.
func (s *Stream) Heartbeat() { s.Event("heartbeat", "", []byte("{}")) }

// Offline adds an event that says why the feed is cut off. Send it instead of each heartbeat while that lasts.
func (s *Stream) Offline(why *problem.Problem) { s.problem("offline", "", why) }

// Online adds an event that says that the feed is no longer cut off.
func (s *Stream) Online() { s.Event("online", "", []byte("{}")) }

func (s *Stream) problem(name, id string, p *problem.Problem) {
	document, err := p.MarshalJSON()
	if err != nil {
		s.problem(name, id, problem.New(p.Status, p.Code, "%s (and its details can't be written: %v)", p.Detail, err))
		return
	}
	s.Event(name, id, document)
}

// Flush writes the buffer. It returns false if the stream has ended, or the caller has gone or is too slow.
func (s *Stream) Flush() bool {
	if len(s.Buffer) == 0 {
		return s.ctx.Err() == nil
	}
	s.writeUntil(time.Now().Add(s.timeout))
	if s.ctx.Err() != nil { // only now, because the deadline above may have replaced that of the end
		return false
	}
	s.partial = s.Buffer[len(s.Buffer)-1] != '\n'
	if _, err := s.w.Write(s.Buffer); err != nil || http.NewResponseController(s.w).Flush() != nil {
		s.partial = true
		return false
	}
	s.writeUntil(time.Time{})
	s.Buffer = s.Buffer[:0]
	if cap(s.Buffer) > keptBytesMax {
		s.Buffer = nil
	}
	return true
}

// Close ends the stream, and drops the buffer. If why is not nil, the last event is that problem. If the
// context has ended, its cause counts instead: whoever ends a request can give a problem as the cause.
func (s *Stream) Close(why *problem.Problem) {
	if s.ctx.Err() != nil {
		why, _ = errors.AsType[*problem.Problem](context.Cause(s.ctx))
	}
	s.Buffer = s.Buffer[:0]
	if why != nil && !s.partial { // the end of this event would complete the partial one
		s.problem("problem", "", why)
	}
	s.end()
}

// end writes the buffer as the last bytes of the answer.
func (s *Stream) end() {
	s.cancel()
	s.watcher.Wait()
	s.writeUntil(time.Now().Add(endWait))
	if len(s.Buffer) > 0 {
		_, _ = s.w.Write(s.Buffer) // it fails only if the caller has gone
	}
}

// writeUntil sets the deadline for writing. The zero time means none.
func (s *Stream) writeUntil(t time.Time) {
	_ = http.NewResponseController(s.w).SetWriteDeadline(t) // it fails only without a connection
}
