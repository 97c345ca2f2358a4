package waltz

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/waltz/internal/codec"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// sendFunc is a stream of which only SendMsg is called.
type sendFunc struct {
	grpc.ClientStream
	send func() error
}

func (s sendFunc) SendMsg(any) error { return s.send() }

// idleLink returns the only link of a client without goroutines, so a test chooses the order of all steps.
func idleLink() *link {
	c := &Client{
		log: slog.New(slog.DiscardHandler), pool: codec.NewPool(), known: make([]atomic.Int64, 1), cluster: cluster{partitions: 1},
		monitor: monitor.New(1, monitor.Limits{Attempts: 10, Bytes: 1 << 20}),
	}
	c.watcher = newWatcher(c, 1)
	l := &link{c: c, lane: c.monitor.NewLane(), demand: make(chan struct{}, 1), work: make(chan struct{}, 1)}
	c.links, c.routes = map[string]*link{"": l}, []*link{l}
	c.monitor.Route([]*monitor.Lane{l.lane})
	return l
}

// TestSendFailsAfterTheNextStreamOpened: a stream breaks while a message is being
// sent on it, and the next stream opens. The appends must go out on the new stream,
// even if no other append wakes the sender.
func TestSendFailsAfterTheNextStreamOpened(t *testing.T) {
	l := idleLink()
	c := l.c
	l.opened(sendFunc{send: func() error {
		l.broken(io.EOF)
		l.opened(sendFunc{send: func() error { return nil }}, nil)
		return io.EOF
	}}, nil)

	a := newAttempt()
	require.NoError(t, c.encode(a, 0, &Transaction{}, nil))
	require.NoError(t, c.submit(a))
	require.Equal(t, 1, l.lane.Waiting())
	require.Len(t, l.work, 1, "the sender is wanted")
	require.True(t, l.claimLocked())
	require.False(t, l.pump())
	require.Equal(t, monitor.Sent, a.State)
	require.True(t, a.Unsure)
}

// A Resolve may begin as soon as an answer is recorded. If the answer's token came later, Resolve
// would wake without an answer of its own, and report a closed client.
func TestResolveIsNotWokenByAnEarlierAnswer(t *testing.T) {
	l := idleLink()
	c := l.c
	l.opened(sendFunc{send: func() error { return nil }}, nil)
	a := newAttempt()
	require.NoError(t, c.encode(a, 0, &Transaction{Request: "may have been sent before"}, nil))
	require.NoError(t, c.submit(a))
	_, err := c.giveUp(a, context.Canceled)
	require.ErrorAs(t, err, new(*UnknownError))

	undecided := codec.Refused{Outcome: monitor.Outcome{Reason: monitor.Corrupt}}
	require.NoError(t, l.record(&received{answers: codec.Answers{Refused: []codec.Refused{undecided}}}))
	require.Len(t, a.wake, 1, "the token comes with the answer")
	require.NoError(t, c.resume(a))

	require.Equal(t, 1, l.lane.Waiting())
	require.Empty(t, a.wake)
}

func TestEncodingAStampAllocatesNothing(t *testing.T) {
	c := &Client{known: make([]atomic.Int64, 1)}
	c.watcher = newWatcher(c, 1)
	c.watcher.see(0, 7, 20)
	a := newAttempt()
	require.Zero(t, testing.AllocsPerRun(10, func() { _ = c.encode(a, 0, &Transaction{Unseen: 5}, nil) }))
	require.Equal(t, Stamp(20), a.guess.Stamp)
}
