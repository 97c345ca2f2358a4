package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/clientpb"
)

func reasonOf(t *testing.T, err error) wire.Reason {
	t.Helper()
	reason, ok := wire.ReasonOf(wire.FromStatus(err))
	require.True(t, ok, "%v", err)
	return reason
}

// A released partition answers what is in flight. Then it sends its clients and subscribers
// away. The other partitions go on, and the partition can come back.
func TestRelease(t *testing.T) {
	b := start(t, 2, nil).ready()
	subscribed, err := b.client.Subscribe(b.ctx, &clientpb.SubscribeRequest{Partition: 0, HighWaterMark: -1})
	require.NoError(t, err)
	s := b.stream()
	s.append(tx(0, 5))
	_, err = subscribed.Recv() // the server has the subscription
	require.NoError(t, err)
	s = b.stream()
	b.logs[0].Hold(true)
	inFlight := s.send(tx(0, 1))
	require.Eventually(t, func() bool { return b.logs[0].InFlight() == 1 }, waitMax, tick)
	released := make(chan error, 1)
	go func() { released <- b.release(0)(b.ctx) }()
	require.Eventually(t, func() bool { _, owns := b.Leader(0); return !owns }, waitMax, tick)
	id, no := b.stream().append(tx(1, 2))
	require.Nil(t, no)
	require.Zero(t, id)
	b.logs[0].Hold(false)
	s.await(1)
	require.NoError(t, <-released)
	require.Contains(t, s.ids, inFlight)

	m, err := subscribed.Recv()
	require.NoError(t, err)
	require.Equal(t, int64(1), m.GetHighWaterMark(), "it gets what was committed")
	_, err = subscribed.Recv()
	require.Equal(t, wire.NotOwner, reasonOf(t, err))
	_, no = s.append(tx(0, 3))
	require.Equal(t, clientpb.Reason_REASON_NOT_OWNER, no.GetReason())
	_, err = b.client.HighWaterMark(b.ctx, &clientpb.HighWaterMarkRequest{Partition: 0})
	require.Equal(t, wire.NotOwner, reasonOf(t, err))
	require.NoError(t, b.release(0)(b.ctx), "once more does no harm")

	b.own(0, 5, "", 0)
	b.ready()
	id, no = s.append(tx(0, 4))
	require.Nil(t, no)
	require.Equal(t, int64(2), int64(id))
}

// If a partition without a session is released, what was in flight is answered, too. It may be
// committed, so the client sends it again to the next owner (I8).
func TestReleaseWithoutSession(t *testing.T) {
	b := start(t, 1, nil).ready()
	s := b.stream()
	b.logs[0].Hold(true)
	n := s.send(tx(0, 1))
	require.Eventually(t, func() bool { return b.logs[0].InFlight() == 1 }, waitMax, tick)
	b.logs[0].FailOpen(errors.New("no storage answers"))
	b.logs[0].End(0, nil)
	ctx, cancel := context.WithTimeout(b.ctx, time.Second)
	defer cancel()
	require.NoError(t, b.release(0)(ctx))
	s.await(1)
	require.Equal(t, clientpb.Reason_REASON_UNAVAILABLE, s.not[n].GetReason())
}
