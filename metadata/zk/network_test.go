package zk

import (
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
