package sinks

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestASinkOnASharedLogChecksItsViewsInTheSource(t *testing.T) {
	testrun.Long(t)
	source := newWorkbench(t, servers.PostgreSQL(t).NewDatabase(t))
	source.exec("CREATE TABLE t (id int PRIMARY KEY, span interval)", "INSERT INTO t VALUES (1, '1 day')",
		"CREATE FUNCTION abs(id int, OUT int) LANGUAGE sql AS 'SELECT 0'",
		"DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET search_path = public, pg_catalog', current_database()); END $$")
	proxy := dbtest.NewProxy(t, source.address)
	log := waltztest.New(t, 1)
	sinkOn := func(db, address, query string) *Sink {
		const file = "\nsink: checked\nsource: { capture: checked%s }\nderived: [{ view: v, sql: %q }]"
		if address != "" {
			address = fmt.Sprintf(", postgres: %q", address)
		}
		return newWorkbench(t, db).sink(fmt.Sprintf(file, address, query))
	}
	sqlite := func() string { return "sqlite://" + t.TempDir() + "/view.db" }
	const right, wrong = "SELECT count(span) AS n FROM t", "SELECT max(abs(id)) AS n, count(span) FROM t"

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	needs := NeedsOf(sinkOn(sqlite(), "", right))
	c, err := capturer.New(capturer.Options{Name: "checked", Source: source.address, Log: log.Client(), Tables: needs.Tables(), Needs: needs.Of})
	require.NoError(t, err)
	running.Go(func() { assert.NoError(t, c.Run(ctx)) })

	// run returns how a sink ends, or nil when readers see a view with the file's SELECT. If the sink waits for the
	// source, that comes back.
	run := func(s *Sink) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		ended := make(chan error, 1)
		go func() {
			ended <- s.Run(ctx, applier.FromClient(log.Client()), applier.Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}, nil)
		}()
		for tick := time.Tick(10 * time.Millisecond); ; {
			select {
			case err := <-ended:
				return err
			case <-tick:
			}
			switch status := s.CaptureStatus(); {
			case status.State == CaptureFollowing:
				stop()
				<-ended
				return nil
			case strings.Contains(status.Detail, "the views can't be checked yet"):
				proxy.Accept()
			}
		}
	}
	assert.ErrorContains(t, run(sinkOn(sqlite(), "", wrong)), "give --postgres")
	proxy.Refuse()
	assert.ErrorContains(t, run(sinkOn(sqlite(), proxy.URL(), wrong)), "SINK073")
	proxy.Accept()

	edited := sqlite()
	require.NoError(t, run(sinkOn(edited, proxy.URL(), right)))
	proxy.Refuse()
	require.NoError(t, run(sinkOn(edited, proxy.URL(), right)), "the same views need no source")
	assert.ErrorContains(t, run(sinkOn(edited, proxy.URL(), wrong)), "SINK073")

	target := servers.PostgreSQL(t).NewDatabase(t)
	assert.ErrorContains(t, run(sinkOn(target, source.address, "SELECT abs(id) AS n FROM t")), "the source may use")
}
