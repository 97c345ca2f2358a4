package network

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/pglog/pgmeta"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// process has its own key, and echoes what it gets. Others reach its port through a firewall.
type process struct {
	*Network
	firewall *tcplink.Link
}

func start(t *testing.T, address string) process {
	db, err := logdb.Open(t.Context(), address, logdb.Options{Create: true})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	store := pgmeta.New(db)
	t.Cleanup(func() { store.Close() })

	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	firewall := dbtest.NewProxy(t, "tcp://"+port.Addr().String()).Link
	n, err := Start(t.Context(), Options{
		DB: db, Metadata: store, Auto: true, Listener: port, Advertise: firewall.Address(), Restarted: func() {}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	t.Cleanup(n.Close)

	listener := n.Listen()
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go io.Copy(conn, conn)
		}
	}()
	_, err = metadata.AnnounceServer(t.Context(), store, n.Self())
	require.NoError(t, err)
	return process{n, firewall}
}

func startPair(t *testing.T) (client, server process) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t)
	return start(t, address), start(t, address)
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for tick := time.Tick(5 * time.Millisecond); !done(); <-tick {
		require.True(t, time.Now().Before(deadline), what)
	}
}

func (p process) dial(t *testing.T, to process) net.Conn {
	conn, err := p.Dial(t.Context(), to.self.Address)
	require.NoError(t, err)
	return conn
}

func (p process) dialDirect(t *testing.T, to process) (conn net.Conn) {
	await(t, "both know the other's key", func() bool {
		conn, _ = p.DialDirect(t.Context(), to.self.Address)
		return conn != nil
	})
	return conn
}

func (p process) announced(t *testing.T) map[string]string {
	all, err := ListContacts(t.Context(), p.options.Metadata)
	require.NoError(t, err)
	return all[p.self.Name].Relayed
}

// echo checks a connection. It keeps bytes in flight, so that a change-over meets some.
type echo struct {
	net.Conn
	due bytes.Buffer
}

func (e *echo) step(t *testing.T) {
	t.Helper()
	const stepBytes = 1000
	_, err := io.CopyN(io.MultiWriter(e, &e.due), rand.Reader, int64(8*stepBytes-e.due.Len()))
	require.NoError(t, err)

	got := make([]byte, stepBytes)
	_, err = io.ReadFull(e, got)
	require.NoError(t, err)
	require.Equal(t, e.due.Next(stepBytes), got)
}

// awaitDirect uses the connection until that writes no more rows of the relay.
func (e *echo) awaitDirect(t *testing.T, db *logdb.DB) {
	await(t, "the relay is unused", func() (unused bool) {
		began := time.Now()
		for range 50 {
			e.step(t)
		}
		rows, err := db.Pool().Exec(t.Context(), db.SQL("SELECT FROM {schema}.relay WHERE sent >= $1"), began)
		require.NoError(t, err)
		return rows.RowsAffected() == 0
	})
}

func TestAConnectionLeavesTheRelayWithoutLosingAByte(t *testing.T) {
	client, server := startPair(t)
	for range 5 {
		conn := &echo{Conn: client.dial(t, server)}
		conn.awaitDirect(t, client.options.DB)
		require.NoError(t, conn.Close())
	}
}

func TestTheRelayStandsInWhileAPortDropsPackets(t *testing.T) {
	testrun.Long(t)
	client, server := startPair(t)
	conn := &echo{Conn: client.dial(t, server)}
	conn.awaitDirect(t, client.options.DB)

	server.firewall.Set(tcplink.Trouble{Mute: true, Deaf: true})
	giveUp := time.AfterFunc(time.Minute, func() { conn.Close() })
	io.ReadAll(conn)
	require.True(t, giveUp.Stop(), "neither side has noticed the silence")

	conn = &echo{Conn: client.dial(t, server)}
	_, err := client.DialDirect(t.Context(), server.self.Address)
	require.Error(t, err)
	await(t, "the problem is announced", func() bool {
		conn.step(t)
		return client.announced(t)[server.self.Name] != ""
	})

	server.firewall.Set(tcplink.Trouble{})
	conn.awaitDirect(t, client.options.DB)
	await(t, "the problem is withdrawn", func() bool { return len(client.announced(t)) == 0 })
}

func TestOnlyAConnectionThatStaysOnTheRelayIsAnnounced(t *testing.T) {
	now := time.Now()
	n := &Network{relayed: map[*relayedConn]bool{
		{server: "new", began: now.Add(-time.Second)}: true,
		{server: "old", began: now.Add(-time.Minute)}: true,
	}}

	require.Equal(t, map[string]string{"old": ""}, n.relayedAt(now))
}

func TestHeartbeatsKeepAnIdleConnection(t *testing.T) {
	client, server := startPair(t)
	conn := client.dialDirect(t, server)

	time.AfterFunc(silenceMax+heartbeatEvery, func() { conn.Write([]byte{1}) })
	_, err := conn.Read(make([]byte, 1))

	require.NoError(t, err)
}

// admits reports whether the process sends anything to the holder of a key.
func (p process) admits(t *testing.T, keys ...tls.Certificate) bool {
	conn, err := tls.Dial("tcp", p.options.Advertise, &tls.Config{Certificates: keys, InsecureSkipVerify: true})
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}

func TestOnlyAnnouncedKeysAreAccepted(t *testing.T) {
	client, server := startPair(t)
	conn := client.dialDirect(t, server)
	require.True(t, server.admits(t, client.key))

	require.False(t, server.admits(t))
	for _, name := range []string{"unknown", client.self.Name} {
		stranger := &Network{self: metadata.Server{Name: name}}
		_, err := stranger.makeKey()
		require.NoError(t, err)
		require.False(t, server.admits(t, stranger.key), name)
	}

	// The client's leases end, but it keeps its connection, and sends heartbeats.
	require.NoError(t, client.options.Metadata.Close())
	_, err := conn.Read(make([]byte, 1))
	require.Error(t, err)
	require.False(t, server.admits(t, client.key))
}

func TestADirectConnectionEndsWithTheServersLease(t *testing.T) {
	client, server := startPair(t)
	conn := client.dialDirect(t, server)

	require.NoError(t, server.options.Metadata.Close())
	_, err := conn.Read(make([]byte, 1))

	require.ErrorIs(t, err, net.ErrClosed)
}

func TestAnotherProcessAtTheAdvertisedPortIsRefused(t *testing.T) {
	client, server := startPair(t)
	client.dialDirect(t, server)
	client.mu.Lock()
	mistaken := client.contacts[server.self.Name]
	mistaken.Address = client.options.Advertise
	client.contacts[server.self.Name] = mistaken
	client.mu.Unlock()

	_, err := client.DialDirect(t.Context(), server.self.Address)

	require.ErrorIs(t, err, errOtherProcess)
}
