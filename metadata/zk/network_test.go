package zk

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// While the others elect a new leader, each round over the servers comes by the frozen one.
func TestFrozenServerCostsLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(Options{Servers: []string{"a:1", "b:1", "c:1"}, SessionTimeout: SessionTimeoutDefault})
		defer n.close()
		full := n.limit("a:1")
		n.fellSilent("a:1")
		require.Equal(t, greetSilent, n.limit("a:1"))
		require.Equal(t, full, n.limit("b:1"))

		<-time.After(silentFor - time.Second)
		n.fellSilent("a:1") // it has missed the short limit, which proves nothing
		<-time.After(time.Second)
		require.Equal(t, full, n.limit("a:1"), "it may only be slow")

		alone := newNetwork(Options{Servers: []string{"a:1"}, SessionTimeout: SessionTimeoutDefault})
		defer alone.close()
		alone.fellSilent("a:1")
		require.Equal(t, SessionTimeoutDefault, alone.limit("a:1"))
	})
}

func TestReconnectsAreQuickDuringAnElection(t *testing.T) {
	n := newNetwork(Options{Servers: []string{"a:1", "b:1", "c:1"}, SessionTimeout: SessionTimeoutDefault})
	defer n.close()
	n.Connected()

	var paused time.Duration
	var limits []time.Duration
	for server, sleeps := n.Next(); !sleeps; server, sleeps = n.Next() {
		paused += n.pause()
		limits = append(limits, n.limit(server))
	}

	require.InDelta(t, 5, paused.Seconds(), 1, "the time until the library sleeps between rounds")
	require.Equal(t, []time.Duration{greetQuick, greetQuick, greetQuick, 2 * time.Second}, limits[:4])
}

func TestASyncTravelsInFrontOfItsRead(t *testing.T) {
	client, server := net.Pipe()
	c := &conn{Conn: client, asked: true}
	c.greeted.Store(true)

	go func() {
		defer client.Close()
		_, _ = c.Write([]byte{0, 0, 0, 15, 0, 0, 0, 7, 0, 0, 0, opGet, 0, 0, 0, 2, '/', 'k', 0})
	}()
	sent, err := io.ReadAll(server)

	require.NoError(t, err)
	require.Equal(t, []byte{
		0, 0, 0, 14, 255, 255, 255, 254, 0, 0, 0, 9, 0, 0, 0, 2, '/', 'k',
		0, 0, 0, 15, 0, 0, 0, 7, 0, 0, 0, opGet, 0, 0, 0, 2, '/', 'k', 1,
	}, sent)
}
