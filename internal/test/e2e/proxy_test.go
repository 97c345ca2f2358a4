package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/torture/tcplink"
)

// newProxy returns a link to a server. It ends with its test. If bytesMax is not 0, the link cuts
// each connection after a random number of bytes, in the middle of a message.
func newProxy(t testing.TB, to string, bytesMax int64) *tcplink.Link {
	t.Helper()
	l, err := tcplink.Listen(dbtest.FreeAddress(t), to)
	require.NoError(t, err)
	l.LimitBytes(bytesMax)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func urlOf(l *tcplink.Link) string { return "waltz://" + l.Address() }
