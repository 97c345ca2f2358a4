package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// A server remembers the locks and requests of at least windowMin last transactions, and
// of fewer than windowMax.
const (
	windowMin = 100_000
	windowMax = 140_000
)

// TestBeyondTheWindow appends so many transactions that the server has forgotten the
// locks and requests of the earlier ones. If the answer to an old append was lost, the
// server must find it in the log, before and after SIGKILL (I4). If a check needs
// forgotten locks, the answer must be stale (I8).
func TestBeyondTheWindow(t *testing.T) { beyondTheWindow(t, newServer(t, 1)) }

func beyondTheWindow(t *testing.T, s *devServer) {
	c := &caller{t: t}
	c.h.WindowMin = windowMin
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience())
	defer cancel()
	client := s.client(waltz.Options{})
	defer func() { require.NoError(t, client.Close()) }()
	_, _, err := c.append(ctx, client, 0, "first", waltz.Transaction{Key: "k"})
	require.NoError(t, err)

	deaf, mute := dbtest.NewProxy(t, s.url()), dbtest.NewProxy(t, s.url())
	unheard, unsaid := c.lose(deaf, "deaf", func() { deaf.Set(tcplink.Trouble{Deaf: true}) }), c.lose(mute, "mute", func() { mute.Set(tcplink.Trouble{Mute: true}) })
	names := make([]string, testrun.Size(5_000, windowMax, windowMax))
	for i := range names {
		names[i] = fmt.Sprint("fill-", i)
	}
	c.appendMany(client, 0, names)
	deaf.Set(tcplink.Trouble{})
	for _, l := range unheard[:len(unheard)/2] {
		c.resolve(ctx, l)
	}
	s.kill()
	s.start()
	mute.Set(tcplink.Trouble{})
	for _, l := range append(unheard[len(unheard)/2:], unsaid...) {
		c.resolve(ctx, l)
	}

	if len(names) < windowMax { // the short form forgets nothing
		c.h.Logs = s.logs()
		require.NoError(t, c.h.Check())
		return
	}

	var stale *waltz.StaleError
	_, _, err = c.append(ctx, client, 0, "same key", waltz.Transaction{Key: "k"})
	require.ErrorAs(t, err, &stale)
	_, _, err = c.append(ctx, client, 0, "reads", waltz.Transaction{Unseen: 4, Locks: []waltz.Lock{seat.ID(1).Read()}})
	require.ErrorAs(t, err, &stale)
	_, _, err = c.append(ctx, client, 0, "appends only", waltz.Transaction{Unseen: 4, Locks: []waltz.Lock{seat.ID(1).Append()}})
	require.NoError(t, err)
	_, _, err = c.append(ctx, client, 0, "at the floor", waltz.Transaction{Unseen: stale.Floor + 1, Locks: []waltz.Lock{seat.ID(99).Write()}})
	require.NoError(t, err)
	c.h.Logs = s.logs()
	require.NoError(t, c.h.Check())
}

// lost is an append whose answer was lost.
type lost struct {
	number int
	client *waltz.Client
	err    *waltz.UnknownError
}

// lose makes appends through a proxy, and calls stop to make the proxy drop everything.
// So their answers are lost.
func (c *caller) lose(way *dbtest.Proxy, name string, stop func()) []lost {
	c.t.Helper()
	client := (&devServer{t: c.t, addr: way.Address()}).client(waltz.Options{})
	c.t.Cleanup(func() { require.NoError(c.t, client.Close()) })
	_, _, err := c.append(context.Background(), client, 0, name+" is connected", waltz.Transaction{})
	require.NoError(c.t, err)
	stop()
	var out []lost
	for i := 0; len(out) < 10; i++ {
		require.Less(c.t, i, 100, "no append is sent")
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		tx := waltz.Transaction{Unseen: 1, Locks: []waltz.Lock{seat.ID(uint64(i)).Write()}}
		number, _, err := c.append(ctx, client, 0, fmt.Sprint(name, i), tx)
		cancel()
		require.ErrorIs(c.t, err, context.DeadlineExceeded)
		if unknown, is := errors.AsType[*waltz.UnknownError](err); is { // otherwise time ran out before it was sent
			out = append(out, lost{number: number, client: client, err: unknown})
		}
	}
	return out
}

func (c *caller) resolve(ctx context.Context, l lost) {
	c.t.Helper()
	id, err := l.client.Resolve(ctx, l.err)
	_, still := errors.AsType[*waltz.UnknownError](err)
	require.False(c.t, still, "%v", err)
	c.resolved(l.number, id, err)
}
