package service

import (
	"context"
	"log/slog"
	"net"
	"net/url"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// slowConn returns no data while the channel hangs is full.
type slowConn struct {
	net.Conn
	hangs chan struct{}
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.hangs <- struct{}{}
	<-c.hangs
	return n, err
}

// If only the log hangs, the check of the database succeeds.
func TestReadyBlamesWhatHangs(t *testing.T) { synctest.Test(t, testReadyBlamesWhatHangs) }

func testReadyBlamesWhatHangs(t *testing.T) {
	hangs := make(chan struct{}, 1)
	scheme := waltztest.New(t, 1).Scheme()
	slow := scheme
	slow.Open = func(ctx context.Context, u *url.URL) (waltz.Transport, error) {
		transport, err := scheme.Open(ctx, u)
		dial := transport.Dial
		transport.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			return slowConn{conn, hangs}, err
		}
		return transport, err
	}
	client, err := waltz.Dial(t.Context(), waltztest.Address, waltz.Options{Schemes: []waltz.Scheme{slow}})
	require.NoError(t, err)
	db, err := view.ParseDatabase("sqlite://" + filepath.Join(t.TempDir(), "view.db"))
	require.NoError(t, err)
	v, err := db.Open(t.Context(), applier.FromClient(client), applier.Options{})
	require.NoError(t, err)
	s := &Service{Client: client, View: v, logger: slog.New(slog.DiscardHandler)}
	s.readiness.View = v
	defer func() { require.NoError(t, s.Close()) }()

	hangs <- struct{}{}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	checks := s.Ready(ctx)
	cancel()
	<-hangs
	require.ErrorIs(t, checks["log"], context.DeadlineExceeded)
	require.NoError(t, checks["database"])
	require.NoError(t, checks["migrations"])
}
