package dbtest_test

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// The client gets an error in all three cases. Whether the server has committed depends
// on the moment.
func TestProxyCutsAtTheMoment(t *testing.T) {
	address := servers.PostgreSQL(t).NewDatabase(t)
	direct := connect(t, address)
	_, err := direct.Exec(t.Context(), "CREATE TABLE kept (a int)")
	require.NoError(t, err)
	p := dbtest.NewProxy(t, address)
	for moment, rows := range map[dbtest.Moment][]int{dbtest.BeforeSent: {0}, dbtest.InFlight: {0, 1}, dbtest.Answered: {1}} {
		_, err := direct.Exec(t.Context(), "TRUNCATE kept")
		require.NoError(t, err)
		c := connect(t, p.URL())
		tx, err := c.Begin(t.Context())
		require.NoError(t, err)
		_, err = tx.Exec(t.Context(), "INSERT INTO kept VALUES (1)")
		require.NoError(t, err)
		cut := p.CutAt(moment, "Commit")
		require.Error(t, tx.Commit(t.Context()))
		<-cut
		var n int
		require.NoError(t, direct.QueryRow(t.Context(), "SELECT count(*) FROM kept").Scan(&n))
		require.Contains(t, rows, n, "moment %d", moment)
	}
}

// However fast the server is, a client that is cut never gets the answer.
func TestProxyKeepsAnswersBack(t *testing.T) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = echo.Close() }()
	go func() {
		for {
			c, err := echo.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, c); _ = c.Close() }()
		}
	}()
	p := dbtest.NewProxy(t, "tcp://"+echo.Addr().String())
	for range 1000 {
		for _, moment := range []dbtest.Moment{dbtest.InFlight, dbtest.Answered} {
			cut := p.CutAt(moment, "commit")
			c, err := net.Dial("tcp", strings.TrimPrefix(p.URL(), "tcp://"))
			require.NoError(t, err)
			_, err = c.Write([]byte("commit"))
			require.NoError(t, err)
			<-cut
			answer, _ := io.ReadAll(c) // the connection may be reset
			require.Empty(t, answer, "moment %d", moment)
			require.NoError(t, c.Close())
		}
	}
}

func TestProxyCutsAll(t *testing.T) {
	p := dbtest.NewProxy(t, servers.PostgreSQL(t).NewDatabase(t))
	c := connect(t, p.URL())
	p.Cut()
	require.Error(t, c.Ping(t.Context()))
	require.NoError(t, connect(t, p.URL()).Ping(t.Context()))
}

func connect(t *testing.T, address string) *pgx.Conn {
	t.Helper()
	c, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}
