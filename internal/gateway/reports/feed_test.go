package reports_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/gateway/reports"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAFeedBeginsBeforeTheSinkHasRun(t *testing.T) {
	s := newShop(t, waltztest.New(t, 1).Client(), sqliteFile(t))
	stop := make(chan struct{})
	a := s.serve(reports.Options{Heartbeat: 20 * time.Millisecond, Stop: stop})
	a.refused(best, "503 not-built", "waltz sink run")
	require.Equal(t, "not-built", a.get(reports.Path).Unavailable[0].Code)
	feed := a.follow(totals)
	require.Equal(t, "not-built", feed.until("offline").Code)
	feed.until("offline") // instead of a heartbeat
	require.NoFileExists(t, strings.TrimPrefix(s.sink.DB(), "sqlite://"))

	s.run()
	feed.until("online")
	got := feed.until("changed")
	require.Equal(t, s.client.LogID(), got.LogID)
	require.Equal(t, []int64{-1}, got.Marks)
	feed.until("heartbeat")
	require.NoError(t, feed.reach(s.sell("tea", 1)))
	require.Contains(t, a.get(totals).body, "tea")
	require.Equal(t, []int64{0}, a.follow(totals).until("changed").Marks)

	close(stop)
	for name, _ := feed.read(); name != ""; name, _ = feed.read() {
		require.NotEqual(t, "problem", name)
	}
}

func TestAFeedOutlivesItsDatabase(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	db := servers.PostgreSQL(t).NewDatabase(t)
	s := newShop(t, waltztest.New(t, 1).Client(), db)
	s.run()
	proxy := dbtest.NewProxy(t, db)
	proxy.Refuse()
	var output bytes.Buffer
	a := newShop(t, s.client, proxy.URL()).serve(reports.Options{Logger: slog.New(slog.NewTextHandler(&output, nil))})
	require.NotContains(t, a.refused(best, "503 unavailable", "log output").body, proxy.Address())
	feed := a.follow(best)
	for range 2 {
		require.Equal(t, "unavailable", feed.until("offline").Code)
		position := s.sell("tea", 1)
		proxy.Accept()
		feed.until("online")
		require.NoError(t, feed.reach(position))
		proxy.Refuse()
	}
	require.Contains(t, output.String(), "a report can't be read")
}

// logged returns an address of a database whose statements the server logs, each after a name.
func logged(t *testing.T, db, name string) string {
	u, err := url.Parse(db)
	require.NoError(t, err)
	query := u.Query()
	query.Set("log_statement", "all")
	query.Set("application_name", name)
	u.RawQuery = query.Encode()
	return u.String()
}

// followAndRead opens feeds. In the function that it returns, each waits for a position, and reads the report.
func followAndRead(a *api, followers int) func(position string) error {
	feeds := make([]*events, followers)
	for i := range feeds {
		feeds[i] = a.follow(best)
	}
	a.get(best)
	return func(position string) error {
		var all errgroup.Group
		for i, feed := range feeds {
			all.Go(func() error {
				if err := feed.reach(position); err != nil {
					return err
				}
				token := max(i, followers/2) // half of them have the same
				body, err := a.as(fmt.Sprint(token)).fetch(best)
				if err == nil && !strings.Contains(body, "tea") {
					err = fmt.Errorf("an old page: %s", body)
				}
				return err
			})
		}
		return all.Wait()
	}
}

// Two gateways run side by side, so they poll about equally often however slow the machine is.
func TestAThousandFollowersCostNoMoreThanOne(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	server := servers.PostgreSQL(t)
	db := server.NewDatabase(t)
	s := newShop(t, waltztest.New(t, 1).Client(), db)
	s.run()
	one := followAndRead(newShop(t, s.client, logged(t, db, "one")).serve(reports.Options{}), 1)
	thousand := followAndRead(newShop(t, s.client, logged(t, db, "thousand")).serve(reports.Options{}), 1000)

	before, err := os.ReadFile(filepath.Join(server.Folder(), "log"))
	require.NoError(t, err)
	position := s.sell("tea", 1)
	require.NoError(t, one(position))
	require.NoError(t, thousand(position))
	after, err := os.ReadFile(filepath.Join(server.Folder(), "log"))
	require.NoError(t, err)

	count := func(name string) int {
		return len(regexp.MustCompile(`(?m)^`+name+` .*\] LOG:  (statement:|execute) `).FindAll(after[len(before):], -1))
	}
	t.Logf("statements for one follower: %d, and for a thousand: %d", count("one"), count("thousand"))
	require.Positive(t, count("one"))
	// The crowd's reads last longer. So its page is read again when that has been kept for a second.
	require.LessOrEqual(t, count("thousand"), 2*count("one")+50)
}
