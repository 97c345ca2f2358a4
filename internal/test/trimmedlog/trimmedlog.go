// Package trimmedlog gives tests a log that has discarded its first transactions.
package trimmedlog

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// The transactions that partition 0 of the log has.
const (
	First = 4
	Last  = 9
)

// New starts a log with two partitions and a retention of one hour, and returns its address and a
// client. Transactions up to First are two hours old. Partition 1 is empty.
func New(t testing.TB) (address string, _ *waltz.Client) {
	t.Helper()
	var behind atomic.Int64
	behind.Store(int64(2 * time.Hour))
	dir := t.TempDir()
	node, err := embedded.Open(t.Context(), embedded.Options{
		Dir:        dir,
		Partitions: 2,
		Retention:  "1h",
		Listen:     "127.0.0.1:0",
		Server:     server.Options{Now: func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }},
		Storage:    storage.Options{JournalFileBytes: 1 << 20},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.WithoutCancel(t.Context()))) })
	address = "waltz://" + node.Addr().String()
	c, err := waltz.Dial(t.Context(), address, waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	for id := range Last + 1 {
		if id == First+1 {
			behind.Store(0)
		}
		_, err := c.Append(t.Context(), 0, waltz.Transaction{Data: []byte("1")})
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		b, err := c.Bounds(t.Context(), 0)
		return err == nil && b.First == First
	}, time.Minute, 10*time.Millisecond)
	return address, c
}
