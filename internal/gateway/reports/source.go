package reports

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// describedMax is how long a description of the views is used.
	describedMax = time.Second
	// publicMax is how long it is trusted that a view is public. Only a new version can change that.
	publicMax = 10 * time.Second
)

// source is the database of one sink or service.
type source struct {
	from        viewread.Source
	client      *waltz.Client
	reader      *viewread.Reader
	unusable    error               // why there is no reader
	connections *jointLimit[string] // by query
	liveness    *liveness
	freshness   *health.Freshness

	describing singleflight.Group
	described  atomic.Pointer[description]

	log      *slog.Logger
	warnings rate.Sometimes
}

// description is the views of the active version at some time.
type description struct {
	at    time.Time
	views []viewread.View
}

func openSource(from viewread.Source, file health.Captured, client *waltz.Client, o Options) *source {
	s := &source{
		from:        from,
		client:      client,
		connections: newJointLimit[string](o.Connections / 2), // the reserve is the other half
		log:         o.Logger,
		warnings:    rate.Sometimes{Interval: time.Minute},
	}
	if from.DB == "" {
		s.unusable = viewread.ErrNoVersion
		return s
	}
	if client == nil {
		s.unusable = problem.Unavailable("the sink %s is waiting for its log, or has ended: try again; its log output has the cause", from.Name)
		return s
	}
	s.reader, s.unusable = viewread.Open(from, viewread.Options{Log: applier.FromClient(client), Timeout: o.Timeout, Connections: o.Connections})
	s.freshness = health.NewFreshness(client, from.DB, from.Name, file)
	s.liveness = &liveness{name: from.Name, client: client, reader: s.reader, every: o.Heartbeat / 2}
	return s
}

func (s *source) close() error {
	if s.reader == nil {
		return nil
	}
	s.freshness.Close()
	return s.reader.Close()
}

// read returns a page. If that needs a connection, it waits for one of the caller's share.
func (s *source) read(ctx context.Context, caller string, q viewread.Query) (*viewread.Page, error) {
	q.Admit = func(ctx context.Context) (func(), error) {
		key := fmt.Sprintf("%q %#v %#v %d %q %t", q.View, q.Where, q.Order, q.Limit, q.Cursor, q.Decision)
		leave, admitted := s.connections.enter(ctx, caller, key, 1)
		if !admitted {
			return nil, problem.Busy("all connections to the database of %s that this caller may use are busy: try again", s.from.Name)
		}
		return leave, nil
	}
	return s.reader.Read(ctx, q)
}

// describe returns the views of the active version. Concurrent calls share one read.
func (s *source) describe(ctx context.Context) ([]viewread.View, error) {
	if s.unusable != nil {
		return nil, s.unusable
	}
	if d := s.described.Load(); d != nil && time.Since(d.at) < describedMax {
		return d.views, nil
	}
	flight := s.describing.DoChan("", func() (any, error) {
		views, err := s.reader.Views(context.WithoutCancel(ctx)) // the reader's timeout and Close end it
		if err == nil {
			s.described.Store(&description{time.Now(), views})
		}
		return views, err
	})
	select {
	case result := <-flight:
		return result.Val.([]viewread.View), result.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// isPublic reports whether a view exists, and was made for readers.
func (s *source) isPublic(ctx context.Context, view string) (bool, error) {
	public := func(v viewread.View) bool { return v.Name == view && !v.Private }
	if d := s.described.Load(); d != nil && time.Since(d.at) < publicMax && slices.ContainsFunc(d.views, public) {
		return true, nil
	}
	views, err := s.describe(ctx)
	return slices.ContainsFunc(views, public), err
}
