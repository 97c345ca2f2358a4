package reports_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAFeedSaysWhenItsSinkStandsStill(t *testing.T) {
	s := newShop(t, waltztest.New(t, 1).Client(), sqliteFile(t))
	s.run()()
	feed := s.serve(reports.Options{Heartbeat: 20 * time.Millisecond}).follow(totals)
	feed.until("heartbeat")

	_, err := s.client.Append(t.Context(), 0, waltz.Transaction{Header: sold.Header + 1})
	require.NoError(t, err)
	got := feed.until("offline")
	for got.Code == "unavailable" { // a busy machine has delayed the log's answer
		got = feed.until("offline")
	}
	require.Equal(t, "behind", got.Code)
	require.Equal(t, []int64{-1}, got.Marks)

	s.run() // it only skips the transaction
	feed.until("online")
	feed.until("heartbeat")
}

func TestPagesAndFeedsSayThatAnIdleSinkWasKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, waltztest.New(t, 1).Client(), sqliteFile(t))
		ctx, stop := context.WithCancel(t.Context())
		require.NoError(t, s.sink.Run(ctx, applier.FromClient(s.client), applier.Options{}, func(sinks.View) { stop() }))
		server := newServer(t, s.client, reports.Sources{Reports: []string{"sales/*"}, Sinks: []reports.Sink{s.sink}}, reports.Options{Heartbeat: time.Hour})
		listener := bufconn.Listen(1 << 16)
		web := &httptest.Server{Listener: listener, Config: &http.Server{Handler: withCaller(server)}}
		web.Start()
		t.Cleanup(web.Close)
		web.Client().Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		a := &api{t: t, server: server, url: "http://localhost", client: web.Client()}
		feed := a.follow(totals)
		feed.until("changed")

		require.NoError(t, sqldb.Exec(t.Context(), s.sink.DB(), "UPDATE waltz_heartbeats SET state = '{}', beat_at = 0"))
		expired := time.Now()
		require.Contains(t, feed.until("offline").Detail, "it is not running")
		require.Less(t, time.Since(expired), 10*time.Second)
		require.Contains(t, a.get(totals).body, `"stale":"it is not running"`)
	})
}

// The log gets nothing new in either case, so the sink is never behind it.
func TestAFeedSaysWhenACapturedSinkHasLostItsSourceOrEnded(t *testing.T) {
	t.Parallel()
	source := dbtest.PostgreSQL(t).URL("postgres")
	exec := func(statements ...string) { require.NoError(t, sqldb.Exec(t.Context(), source, statements...)) }
	exec("CREATE TABLE orders (id int PRIMARY KEY)", "CREATE USER capturer SUPERUSER PASSWORD '"+dbtest.Password+"'")
	const file = "sink: sales\nsource: { postgres: %q }\ntarget: %q\nderived: [{ view: totals, sql: SELECT count(*) AS n FROM orders }]"
	address := strings.Replace(source, "//"+dbtest.User, "//capturer", 1)
	sink, err := sinks.Parse("sales.yaml", fmt.Appendf(nil, file, address, sqliteFile(t)), sinks.Options{})
	require.NoError(t, err)
	s := &shop{t, waltztest.New(t, 1).Client(), sink}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		assert.NoError(t, sink.Run(ctx, applier.FromClient(s.client), applier.Options{Logger: slog.New(slog.DiscardHandler)}, nil))
	})
	require.Eventually(t, func() bool { return sink.CaptureStatus().State == sinks.CaptureFollowing }, patience, often)
	feed := s.serve(reports.Options{Heartbeat: 20 * time.Millisecond}).follow(totals)
	feed.until("heartbeat")
	offlineBecause := func(reason string) {
		got := feed.until("offline")
		for !strings.Contains(got.Detail, reason) { // a busy machine may give another reason first
			got = feed.until("offline")
		}
		require.Equal(t, "behind", got.Code)
	}

	exec("ALTER USER capturer NOLOGIN", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'capturer'")
	offlineBecause("its capturer has a problem")
	exec("ALTER USER capturer LOGIN")
	feed.until("online")
	stop()
	offlineBecause("it is not running")

	late := s.serve(reports.Options{Heartbeat: time.Hour}).follow(totals)
	late.until("changed")
	require.Contains(t, late.until("offline").Detail, "it is not running")
}

func TestAFeedSaysWhenItsLogIsAwayOrReplaced(t *testing.T) {
	t.Parallel()
	address := dbtest.FreeAddress(t)
	open := func() *embedded.Waltz {
		log, err := embedded.Open(t.Context(), embedded.Options{Dir: "/log", FS: vfs.NewMem(), Listen: address})
		require.NoError(t, err)
		t.Cleanup(func() { _ = log.Close(context.WithoutCancel(t.Context())) })
		return log
	}
	first := open()
	client, err := waltz.Dial(t.Context(), "waltz://"+address, waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	s := newShop(t, client, sqliteFile(t))
	s.run()()
	a := s.serve(reports.Options{Heartbeat: 20 * time.Millisecond})
	feed := a.follow(totals)
	feed.until("heartbeat")

	require.NoError(t, first.Close(t.Context()))
	require.Contains(t, feed.until("offline").Detail, "cut off")
	a.get(totals)

	open()
	require.Equal(t, "diverged", feed.until("problem").Code)
	hasty := s.serve(reports.Options{Timeout: 50 * time.Millisecond})
	require.Eventually(t, func() bool { return hasty.do(totals+"?after=0:0").Code == "diverged" }, patience, often)
}
