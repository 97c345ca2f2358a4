package reports_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

const often = 10 * time.Millisecond

func TestEachCallerHasAShareOfFeeds(t *testing.T) {
	a := runningShop(t).serve(reports.Options{FeedsMax: 2})
	first := a.follow(best)
	a.follow(best)
	a.refused(best+"/feed", "503 busy", "--report-feeds")
	require.Equal(t, "busy", a.follow(best, "Accept", "text/event-stream").until("problem").Code, "an EventSource would give up after 503")
	other := a.as("other").follow(best)
	other.until("changed")

	require.NoError(t, first.Close())
	require.NoError(t, other.Close())
	require.Eventually(t, func() bool {
		response, err := a.send(best + "/feed")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	}, patience, often)
}

func TestEachCallerHasAShareOfWaiters(t *testing.T) {
	s := runningShop(t)
	a := s.serve(reports.Options{ReadsMax: 3, Connections: 2})
	results := make(chan error, 4)
	for range cap(results) {
		go func() {
			_, err := a.fetch(best + "?after=0:0")
			results <- err
		}()
	}
	require.ErrorContains(t, <-results, `"code":"busy"`)
	a.as("other").get(best)
	s.sell("tea", 1)
	for range cap(results) - 1 {
		require.NoError(t, <-results)
	}
}

func TestEachCallerHasAShareOfConnections(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	s := newShop(t, waltztest.New(t, 1).Client(), servers.PostgreSQL(t).NewDatabase(t))
	s.run()()
	a := s.serve(reports.Options{Connections: 4})
	require.NoError(t, sqldb.With(s.sink.DB(), func(pool *sql.DB) error {
		var table string
		require.NoError(t, pool.QueryRowContext(t.Context(),
			"SELECT attrelid::regclass FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE attname = 'shelf' AND relkind = 'r' AND relname LIKE 'totals%'").Scan(&table))
		a.get(totals)
		lock, err := pool.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = lock.ExecContext(t.Context(), "LOCK TABLE ONLY "+table)
		require.NoError(t, err)
		blocked := func() (n int) {
			require.NoError(t, pool.QueryRowContext(t.Context(), "SELECT count(*) FROM pg_locks WHERE NOT granted").Scan(&n))
			return n
		}

		var slow errgroup.Group
		for i := range 10 {
			slow.Go(func() error {
				_, err := a.fetch(fmt.Sprint(totals, "?where.pieces=", i))
				return err
			})
		}
		require.Eventually(t, func() bool { return blocked() >= 2 }, patience, often)
		a.as("other").get(best)
		require.Equal(t, 2, blocked())
		require.NoError(t, lock.Rollback())
		return slow.Wait()
	}))
}

// stalled is a caller that does not read its answer.
type stalled struct {
	*httptest.ResponseRecorder
	writing func()
	resume  <-chan struct{}
}

func (s stalled) Write(b []byte) (int, error) {
	s.writing()
	<-s.resume
	return s.ResponseRecorder.Write(b)
}

// direct gives requests to a server without a connection.
type direct struct{ server *reports.Server }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	who := caller.Caller{Key: r.Header.Get("Authorization")}
	d.server.ServeHTTP(w, r.WithContext(caller.NewContext(r.Context(), who)))
	response := w.Result()
	response.Request = r
	return response, nil
}

func TestUnreadPagesAreBoundedInBytes(t *testing.T) {
	// Equal requests share a page only for a second, so the clock must stand still.
	synctest.Test(t, func(t *testing.T) {
		s := runningShop(t)
		position := s.append(`{"Item":"tea","Pieces":1,"Shelf":"` + strings.Repeat("x", 40<<10) + `"}`)
		from := reports.Sources{Reports: []string{"sales/*"}, Sinks: []reports.Sink{s.sink}}
		server := newServer(t, s.client, from, reports.Options{SendingBytesMax: 100 << 10})
		a := &api{t: t, server: server, url: "http://localhost", client: &http.Client{Transport: direct{server}}}
		a.get(totals + "?where.pieces=0&after=" + position)
		checkUnreadPages(t, a)
	})
}

// checkUnreadPages needs a server that has room for two pages of totals.
func checkUnreadPages(t *testing.T, a *api) {
	stalling, resume := context.WithCancel(t.Context())
	defer resume()
	var requests sync.WaitGroup
	stall := func(path string) *httptest.ResponseRecorder {
		writing := make(chan struct{})
		w := stalled{httptest.NewRecorder(), sync.OnceFunc(func() { close(writing) }), stalling.Done()}
		ctx := caller.NewContext(t.Context(), caller.Caller{Key: "Bearer slow"})
		requests.Go(func() { a.server.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)) })
		<-writing
		return w.ResponseRecorder
	}
	answers := []*httptest.ResponseRecorder{stall(totals + "?limit=1")}
	for range 10 { // they share a page
		answers = append(answers, stall(totals))
	}
	slow := a.as("slow")
	slow.refused(totals+"?limit=2", "503 busy", "large pages")
	slow.get(best)
	a.as("other").get(totals + "?limit=2")

	resume()
	requests.Wait()
	for _, w := range answers {
		require.Equal(t, http.StatusOK, w.Code)
	}
	slow.get(totals + "?limit=2")
}
