package guard

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/rpc/policy"
)

// stream is an open stream. When it is denied, its context ends, and no more messages pass.
type stream struct {
	grpc.ServerStream
	call   *Call
	ctx    context.Context
	cancel context.CancelFunc
	need   atomic.Pointer[policy.Need]
	denied atomic.Pointer[error]
	begun  bool // the first request has come; only RecvMsg uses it
}

func (g *Guard) stream(service any, raw grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	r := g.rules[info.FullMethod]
	if g.file == nil && r.audit == notLogged {
		return handle(service, raw)
	}
	s := &stream{ServerStream: raw, call: g.newCall(raw.Context(), info.FullMethod, r)}
	if r.scope == eachTransaction {
		s.ctx = context.WithValue(raw.Context(), callKey{}, s.call)
		return handle(service, s)
	}
	s.ctx, s.cancel = context.WithCancel(raw.Context())
	defer s.cancel()
	s.need.Store(&policy.Need{Roles: r.roles})
	defer g.watch(s)() // before the check, or a change between the two would be missed
	if err := s.check(); err != nil {
		return err
	}
	err := handle(service, s)
	if denied := s.err(); denied != nil && err != nil {
		return denied
	}
	s.call.end(s.ctx, err)
	return err
}

// watch checks a stream after each change of the policy, until stop is called.
func (g *Guard) watch(s *stream) (stop func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.streams[s] = struct{}{}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.streams, s)
	}
}

// check ends the stream if the policy does not allow it, and returns why.
func (s *stream) check() error {
	err := s.call.admit(*s.need.Load())
	if err != nil {
		s.denied.Store(&err)
		s.cancel()
	}
	return err
}

func (s *stream) err() error {
	if err := s.denied.Load(); err != nil {
		return *err
	}
	return nil
}

// Context implements grpc.ServerStream.
func (s *stream) Context() context.Context { return s.ctx }

// SendMsg implements grpc.ServerStream.
func (s *stream) SendMsg(m any) error {
	if err := s.err(); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// RecvMsg implements grpc.ServerStream.
func (s *stream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if s.call.rule.scope == ofPartition {
		need := s.call.rule.need(m)
		s.need.Store(&need)
		_ = s.check() // the error is returned below
	}
	if !s.begun {
		s.begun = true
		s.call.begin(s.ctx, m)
	}
	return s.err()
}
