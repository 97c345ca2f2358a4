package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestReactionsAreOperated(t *testing.T) {
	t.Parallel()
	th := newTheatre(t, "sqlite")
	log, db := th.log, th.db
	type invited struct{ Guest int }
	var mended atomic.Bool
	s, err := service.Open(t.Context(), service.Options{Name: "party", Log: log, Database: sqlite.At(db), Logger: slog.New(slog.DiscardHandler)},
		service.Apply("invited", func(*service.Writes, invited) {}),
		service.Effect("mail", func(_ context.Context, _ string, i invited) (any, error) {
			if mended.Load() && i.Guest > 0 {
				return nil, nil
			}
			return nil, fmt.Errorf("guest %d: %w", i.Guest, errors.New("mailbox\tfull\n\x1b[2J"))
		}).With(service.ReactionOptions{Attempts: 1}))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, s.Run(ctx)) })
	stop := func() { cancel(); running.Wait() }
	defer stop()
	says := func(want int, args ...string) string {
		t.Helper()
		stdout, stderr, code := runHere(append(append([]string{"reaction"}, args...), "--db", db))
		require.Equal(t, want, code, stderr)
		return stdout + stderr
	}
	require.Equal(t, "no task is set aside\n", says(0, "list"))

	const guests = 3
	var ids []string
	for guest := range guests {
		res, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(invited{guest}) })
		require.NoError(t, err)
		ids = append(ids, fmt.Sprint(res.ID))
	}
	poll.Eventually(t, func() bool {
		return testutil.CollectAndCompare(metrics.ForServices(s), strings.NewReader(`# HELP waltz_service_reactions_set_aside Tasks that keep failing, and wait for an operator: see waltz reaction list.
# TYPE waltz_service_reactions_set_aside gauge
waltz_service_reactions_set_aside{reaction="mail",service="party"} 3
`), "waltz_service_reactions_set_aside") == nil
	}, time.Minute, 20*time.Millisecond)

	list := says(0, "list", "--limit", "2")
	require.Regexp(t, `party +mail +0 +`+ids[0]+` +0 +20\S+ +guest 0: mailbox\\tfull\\n`, list)
	require.NotContains(t, list, "\x1b")
	require.Contains(t, list, "there are more")
	require.Contains(t, list, "waltz reaction retry --db "+db+" --all")
	require.Equal(t, guests, strings.Count(says(0, "list", "-o", "json"), `"attempts":1`))
	require.Equal(t, `{"tasks":[],"more":false}`+"\n", says(0, "list", "--reaction", "other", "-o", "json"))
	require.Contains(t, says(1, "list", "--service", "other"), `no service "other"`)

	require.Contains(t, says(2, "discard", "--log", log), "want either --id or --all")
	require.Contains(t, says(1, "retry", "--log", log, "--id", "0"), "no task of transaction 0 is set aside")
	require.Contains(t, says(0, "discard", "--log", log, "--id", ids[2], "-o", "json"), `{"asked":1,"done":1,"failed":0,"waiting":0}`)
	require.Contains(t, says(1, "pause", "--log", log, "--reaction", "mial"), `0 services have the reaction "mial"`)
	require.Contains(t, says(1, "pause", "--log", log, "--reaction", "mial"), `did you mean "mail"?`)
	require.Contains(t, says(0, "pause", "--log", log, "--reaction", "mail", "-o", "json"), `{"service":"party","reaction":"mail","paused":true}`)
	open, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(invited{guests}) })
	require.NoError(t, err)
	_, advised, _ := strings.Cut(says(1, "discard", "--log", log, "--id", fmt.Sprint(open.ID)), "waltz reaction ")
	require.Regexp(t, `done +1`, says(0, strings.Fields(advised)...))
	says(0, "resume", "--log", log, "--reaction", "mail")

	mended.Store(true)
	require.Contains(t, says(1, "retry", "--log", log, "--all", "-o", "json"), `{"asked":2,"done":1,"failed":1,"waiting":0}`)
	stop()
	require.Contains(t, says(1, "discard", "--log", log, "--all", "--wait", "1ms"), "1 of 1 tasks have no result")
}

// serviceMetrics returns the address of the metrics of a service that has a reaction and a report.
func serviceMetrics(t *testing.T) string {
	type row struct{ N int64 }
	table := service.NewTable[string, row]("things")
	report := service.NewReport[struct{ N int64 }]("total", reports.Select("SELECT count(*) AS n FROM things"))
	s, err := service.Open(t.Context(), service.Options{Name: "s", Log: waltztest.Address, Schemes: []waltz.Scheme{waltztest.New(t, 1).Scheme()}, Database: sqlite.At(sqliteFile(t))},
		service.Apply("k", func(*service.Writes, struct{}) {}, table), service.Then("r", 0, func(*service.Decision, struct{}) error { return nil }), report.Event())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.ForServices(s))
	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	t.Cleanup(server.Close)
	return server.URL
}
