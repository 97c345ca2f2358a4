package service_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// coldMemory has no room for the keys of age, so the instance never becomes warm.
const coldMemory = 32 << 10

// age adds old idempotency keys to the only partition.
func (s site) age() {
	number := s.sql(`SELECT number FROM waltz_high_water_marks`)[0]
	rows := make([]string, 8000)
	for i := range rows {
		rows[i] = fmt.Sprintf("(%s, 'old-%d', 0)", number, i)
	}
	const insert = `INSERT INTO waltz_keys (number, business_key, transaction_id) VALUES `
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.address, insert+strings.Join(rows, ", ")))
}

// startCold starts an instance that has just missed a row.
func (s site) startCold(events ...service.Event) *running {
	s.MemoryMax = coldMemory
	r := s.start(events...)
	require.Equal(s.t, service.CodeDeclined, r.CodeOf(r.do(sending(sent{"nobody", "nobody", 1}))))
	require.NoError(s.t, r.CatchUp(s.t.Context()))
	return r
}

// cost is what the memory has asked of the tables.
type cost struct{ batches, keys int64 }

func (r *running) costOf(do func()) cost {
	before := r.Stats().Memory[0]
	do()
	after := r.Stats().Memory[0]
	return cost{after.Queries - before.Queries, after.KeyLookups - before.KeyLookups}
}

// traffic has what clients have sent to a database, with one piece for each round trip.
type traffic struct {
	mu     sync.Mutex
	pieces []string
}

func (s site) watched() (site, *traffic) {
	w := &traffic{}
	address, stop := dbtest.Intercept(s.t, s.address, func(piece []byte) bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.pieces = append(w.pieces, string(piece))
		return true
	})
	s.t.Cleanup(stop)
	s.Database = mysql.At(address)
	if s.system == "postgresql" {
		s.Database = postgres.At(address)
	}
	return s, w
}

// take returns the pieces with a text, and forgets all.
func (w *traffic) take(text string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.pieces
	w.pieces = nil
	return slices.DeleteFunc(all, func(piece string) bool { return !strings.Contains(piece, text) })
}

func TestAColdDecisionTakesOneRoundTrip(t *testing.T) {
	t.Parallel()
	onSystems(t, []string{"postgresql", "mariadb"}, 1, testOneRoundTrip)
	t.Run("pgbouncer", func(t *testing.T) {
		t.Parallel()
		s := newSite(t, "postgresql", 1)
		address, err := url.Parse(s.address)
		require.NoError(t, err)
		s.address = dbtest.PgBouncer(t, servers.PostgreSQL(t), "transaction").URL(address.Path[1:])
		testOneRoundTrip(t, s)
	})
}

func testOneRoundTrip(t *testing.T, s site) {
	club := fullRoster()
	events := []service.Event{onFunded, onSent, club.inserting()}
	s.after(events, funded{"payer", 5}, funded{"payee", 0}, enrolment{playerKey{"club", 1}, player{"ann", "red"}})
	s.age()
	s, wire := s.watched()
	r := s.startCold(events...)
	// declined returns the round trip with the key. Nothing is committed, so the applier sends none.
	declined := func(key string, batches int64, decide func(*service.Decision) error) string {
		require.Equal(t, cost{batches, 1}, r.costOf(func() {
			_, err := r.Decide(t.Context(), key, func(d *service.Decision) error {
				if err := decide(d); err != nil {
					return err
				}
				return errNo
			})
			require.Equal(t, service.CodeDeclined, r.CodeOf(err), "%v", err)
		}), key)
		trips := wire.take(key)
		require.Len(t, trips, 1, key)
		return trips[0]
	}

	transfer := sent{"payer", "payee", 2}
	require.Regexp(t, "(?s)payer.*payee", declined("two rows", 1, func(d *service.Decision) error { return d.Put(transfer) }))
	r.put(transfer)

	// Snapshots may read the rows in the background, so each pattern must match only the applier's statement.
	readOfBatch := "^(?s:.{0,8})SELECT CAST"
	if s.system == "postgresql" {
		readOfBatch = "AS found WHERE"
	}
	for _, piece := range wire.take("balance") {
		require.NotRegexp(t, readOfBatch, piece, "the applier has read the rows again")
	}
	require.Equal(t, []string{"payee|2", "payer|3"}, r.rows(2, allWallets))

	require.Contains(t, declined("a unique value", 1, func(d *service.Decision) error {
		return d.Put(enrolment{playerKey{"newcomers", 2}, player{"bob", "blue"}})
	}), "newcomers")
	declined("a list, and then its rows", 2, func(d *service.Decision) error {
		page, err := club.inTeam.List(d, "red", service.Range[playerKey]{})
		require.Len(t, page.Entries, 1)
		return err
	})
}

func (r *roster) inserting() service.Event {
	return service.Apply("joined", func(w *service.Writes, e enrolment) { r.players.Insert(w, e.Key, e.Row) }, r.players)
}

// Keys that a collation would take for one are different.
func TestOldRepeatsPayNothing(t *testing.T) {
	t.Parallel()
	used := []string{"a", "ß", "😀", `'\?`, "7", "b\x00", strings.Repeat("€", 85)}
	similar := []string{"A", "a ", "ss", "😁", "007", "b"}
	onEachSystem(t, 1, func(t *testing.T, s site) {
		pay := func(r *running, key string) (repeat bool) {
			res, err := r.Decide(t.Context(), key, func(d *service.Decision) error {
				return d.Put(funded{"a", 1})
			})
			require.NoError(t, err)
			require.Equal(t, key, s.log.All(0)[res.ID].Key)
			return res.AlreadyDone
		}
		r := s.start(bank...)
		for _, key := range used {
			require.False(t, pay(r, key))
		}
		r.put()
		s.age()
		require.NoError(t, r.stop())
		r = s.startCold(bank...)
		for _, key := range used {
			require.Equal(t, cost{1, 1}, r.costOf(func() { require.True(t, pay(r, key), "%q", key) }))
		}
		for _, key := range similar {
			require.False(t, pay(r, key), "%q", key)
		}
		require.Equal(t, []string{fmt.Sprint("a|", len(used)+len(similar))}, r.rows(2, allWallets))
	})
}

// A request has two keys in each generation: with its caller, and without.
func TestARequestLooksUpItsKeysOnce(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked().expiring()
	post := func(r *running, key, caller string) string {
		return send(asCaller(service.Handle(r.Service, fundPath)), "POST /wallets/nobody", `{"Amount":-1}`, "Idempotency-Key", key, "User", caller)
	}
	r := s.start(bank...)
	s.horizonAt(1)
	post(r, "with", "ada")
	post(r, "without", "")
	slip, _, err := service.Do(t.Context(), r.Service, service.Request{Method: "fund", Key: "answered"}, fundNew)
	require.NoError(t, err)
	s.pass(2, 2)
	r.put()
	s.age()
	for round := range 2 {
		require.NoError(t, r.stop())
		r = s.startCold(bank...)
		s.log.ForceLockConflict(1)
		require.Equal(t, cost{1, 6}, r.costOf(func() {
			require.Regexp(t, `^200 .*"id":\d+}`, post(r, fmt.Sprint("new-", round), "ada"))
		}))
		for _, key := range []string{"with", "without"} {
			require.Equal(t, cost{1, 6}, r.costOf(func() { require.Contains(t, post(r, key, "ada"), "already_done") }))
		}
		again, _, err := service.Do(t.Context(), r.Service, service.Request{Method: "fund", Key: "answered"}, fundNew)
		require.NoError(t, err)
		require.Equal(t, slip, again, "the answer is not that of an early execution")
		r.put()
	}
	require.Contains(t, r.rows(2, allWallets), "nobody|-4")
}

func fundNew(d *service.Decision) (funded, error) { return funded{d.NewID().String(), 1}, nil }

func TestMetricsCountMissesAndLookups(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 1})
	s.age()
	s.MemoryMax = coldMemory
	r := s.start(bank...)
	for _, key := range []string{"one", "two"} {
		_, err := r.Decide(t.Context(), key, sending(sent{"a", "a", 1}))
		require.NoError(t, err)
	}
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(metrics.ForServices(r.Service)))
	families, err := registry.Gather()
	require.NoError(t, err)
	got := map[string]float64{}
	for _, f := range families {
		got[strings.TrimPrefix(f.GetName(), "waltz_service_")] = f.GetMetric()[0].GetCounter().GetValue()
	}
	require.Subset(t, got, map[string]float64{"memory_misses_total": 1, "key_lookups_total": 2, "load_batches_total": 3})
}
