package service_test

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// parcelRoute returns a function that sends a parcel through a route whose secret wildcard has a name.
// Its answer has a new ID, which also chooses the partition.
func (r *running) parcelRoute(wildcard, caller string) func(key string) string {
	type request struct {
		Old, New, Newer string `json:"-" waltz:"secret"`
	}
	mux := http.NewServeMux()
	mux.Handle("POST /to/{"+wildcard+"}/parcels:send", service.Respond(r.Service, func(d *service.Decision, _ request) (parcelSent, error) {
		return newParcel(d, parcel{d.Request().PathValue(wildcard)})
	}))
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mux.ServeHTTP(w, r.WithContext(service.WithCaller(r.Context(), caller)))
	})
	return func(key string) string {
		answer := send(h, "POST /to/ann/parcels:send", "", "Idempotency-Key", key)
		require.Contains(r.t, answer, "200 {")
		return answer
	}
}

func (r *running) parcelCount() string { return r.rows(1, `SELECT count(*) FROM parcels`)[0] }

func TestARenamedWildcardKeepsItsKeys(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEachSystem(t, 2, func(t *testing.T, s site) {
		first := s.start(onParcelSent)
		old := first.parcelRoute("old", "")
		renamed := s.emptied().start(onParcelSent).parcelRoute("new", "") // it has only the keys to learn from
		require.Equal(t, old("a:1"), renamed("a:1"))
		require.Equal(t, renamed("b"), old("b"))
		require.Len(t, s.logged("test POST /to/{old}/parcels:send:"), 2)
		require.Empty(t, s.logged("waltz.route:"))
	})
}

func TestARenamedWildcardKeepsKeysThatExpire(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked().expiring()
	old := s.start(onParcelSent).parcelRoute("old", "")
	s.horizonAt(0)
	s.pass(1, 1)
	long := strings.Repeat("x", 210) // the log has its hash
	answers := []string{old("a"), old(long)}
	renamed := s.emptied().start(onParcelSent).parcelRoute("new", "")
	require.Equal(t, answers, []string{renamed("a"), renamed(long)})
}

func TestARenamedWildcardKeepsTheKeysOfCallers(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	first := s.start(onParcelSent)
	answer := first.parcelRoute("old", "ann")("a")
	require.Len(t, s.logged("waltz.route:"), 1, "the log has the pattern before any rename")
	require.Equal(t, answer, s.version(2).start(onParcelSent).parcelRoute("new", "ann")("a"))
	require.Equal(t, answer, s.emptied().start(onParcelSent).parcelRoute("newer", "ann")("a"))
	require.Equal(t, "1", first.parcelCount())

	s = onSQLite(t, 1)
	answer = s.start(onParcelSent).parcelRoute("old", "ann")("a")
	require.Equal(t, answer, s.emptied().start(onParcelSent).parcelRoute("new", "ann")("a"))
}

func TestKeysAreFoundUnderEachNameOfAWildcard(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	other := s.emptied()
	other.after([]service.Event{onParcelSent})
	require.NoError(t, sqldb.Exec(t.Context(), other.address, `UPDATE waltz_service_records SET record = json_set(record, '$.patterns', json_array('POST /to/{new}/parcels:send'))`))
	first := s.start(onParcelSent)
	old := first.parcelRoute("old", "")
	renamed := other.start(onParcelSent).parcelRoute("new", "")
	require.Equal(t, old("a"), renamed("a"))
	answer := renamed("b")
	require.Len(t, s.logged("test POST /to/{new}"), 1)
	require.Equal(t, "2", first.parcelCount())
	require.Equal(t, answer, old("b"))
}

func TestRoutesUnderDifferentPrefixesKeepTheirOwnKeys(t *testing.T) {
	t.Parallel()
	r := onSQLite(t, 1).start(onParcelSent)
	for _, name := range []string{"user", "shop"} {
		mux := http.NewServeMux()
		mux.Handle("POST /{"+name+"}", service.Respond(r.Service, newParcel))
		send(http.StripPrefix("/"+name, mux), "POST /"+name+"/1", "{}", "Idempotency-Key", "a")
	}
	require.Equal(t, "2", r.parcelCount())
}

func TestRoutesOfTwoMuxesKeepTheirOwnKeys(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	for range 2 { // the second instance gets repeats
		r := s.start(onParcelSent)
		var servers []http.Handler
		for _, name := range []string{"user", "shop"} {
			mux := http.NewServeMux()
			mux.Handle("POST /{"+name+"}", service.Respond(r.Service, newParcel))
			servers = append(servers, r.Limit(mux))
		}
		for _, h := range servers {
			require.Contains(t, send(h, "POST /1", "{}", "Idempotency-Key", "a"), "200 {")
		}
		require.Equal(t, "2", r.parcelCount())
	}
}

// withStalledTables returns an instance whose tables lack a transaction, and can't be written.
func (s site) withStalledTables() *running {
	r := s.start(onParcelSent)
	r.sendParcel("", "applied")
	require.NoError(s.t, r.CatchUp(s.t.Context()))
	db, err := sqldb.Open(s.address)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = db.Close() })
	tx, err := db.BeginTx(s.t.Context(), nil)
	require.NoError(s.t, err)
	_, err = tx.ExecContext(s.t.Context(), `DELETE FROM parcels`)
	require.NoError(s.t, err)
	r.sendParcel("", "stalled")
	return r
}

func TestARouteWithKeysDoesNotWaitForTheTables(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	first := s.start(onParcelSent)
	first.parcelRoute("old", "")("a")
	require.NoError(t, first.stop())
	s.withStalledTables().parcelRoute("old", "")("b")
}

func TestAPatternWithKeysThatHasGoneIsReported(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	first := s.start(onParcelSent)
	first.parcelRoute("old", "")("a")
	mux := http.NewServeMux()
	mux.Handle("PUT /parcels", service.Respond(first.Service, newParcel))
	send(mux, "PUT /parcels", "{}", "Idempotency-Key", "a")
	first.sendParcel("", "a")
	require.Equal(t, "3", first.parcelCount())
	require.Contains(t, s.planText(onParcelSent), `"PUT /parcels" "send"]`)

	var said warningLog
	s.Logger = slog.New(slog.NewTextHandler(&said, nil))
	next, err := service.Open(t.Context(), s.Options, onParcelSent)
	require.NoError(t, err)
	mux = http.NewServeMux()
	mux.Handle("POST /to/{new}/parcels:send", http.NotFoundHandler())
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- next.Serve(ctx, "127.0.0.1:0", mux) }()
	soon(t, "the warning", func() bool { return strings.Contains(said.String(), `pattern="PUT /parcels"`) })
	stop()
	require.NoError(t, <-served)
	require.Equal(t, 1, strings.Count(said.String(), "pattern="))
}
