package main

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Some servers accept a connection and never answer, such as PostgreSQL when a MySQL
// client connects. The command names such a server, and does not wait for it for ever.
func TestSilentDatabase(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts, and nobody reads
	require.NoError(t, err)
	defer l.Close()
	for _, scheme := range []string{"mysql", "postgres"} {
		db, _, err := openDB(scheme + "://u:p@" + l.Addr().String() + "/db")
		require.NoError(t, err)
		var stderr bytes.Buffer
		err = awaitAnswer(t.Context(), &stderr, db, "the bank", time.Millisecond, 100*time.Millisecond)
		require.ErrorContains(t, err, "the bank gave no answer within 100ms: check that the port")
		require.Equal(t, "waiting for the bank to answer: it may be busy, or another kind of server\n", stderr.String())
		require.NoError(t, db.Close())
	}
}
