package contexts

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// model is what the tables of one site must have. It can't share code with the handlers, which are in a program.
type model struct {
	seen     int // events of the history
	discards map[position]bool
	entries  map[int64]entry
	balances [wallets]int64
}

func newModel() *model { return &model{discards: map[position]bool{}, entries: map[int64]entry{}} }

func (m *model) clone() *model {
	c := *m
	c.discards = maps.Clone(m.discards)
	c.entries = maps.Clone(m.entries)
	return &c
}

func (m *model) has(e event) bool { return m.entries[e.Request] == e.entry }

func sign(kind string) int64 {
	return map[string]int64{"credit": 1, "debit": -1}[strings.TrimRight(kind, "0123456789")]
}

// follow adds the events that are new, except those that are void or discarded. A release may also skip a kind that it
// does not handle, but never one that moves money.
func (m *model) follow(history []event, voids map[position]bool, r release) error {
	for _, e := range history[m.seen:] {
		skipped := r[e.Kind] < plain && sign(e.Kind) == 0
		if voids[e.at] || m.discards[e.at] || skipped {
			continue
		}
		m.entries[e.Request] = e.entry
		m.balances[e.Wallet] += sign(e.Kind)*e.Amount - e.Fee
		if m.balances[e.Wallet] < 0 {
			return fmt.Errorf("%+v has overdrawn its wallet, to %d", e, m.balances[e.Wallet])
		}
	}
	m.seen = len(history)
	return nil
}

// sinkModel is what the sink's table must have.
type sinkModel struct {
	seen    int             // events of the history
	amounts map[int64]int64 // by request
}

func newSinkModel() *sinkModel { return &sinkModel{amounts: map[int64]int64{}} }

func (m *sinkModel) has(e event) bool { return m.amounts[e.Request] != 0 }

func (m *sinkModel) follow(history []event, voids map[position]bool) {
	for _, e := range history[m.seen:] {
		read := e.Kind == "credit" || e.Kind == "debit"
		if read && !voids[e.at] {
			m.amounts[e.Request] = sign(e.Kind) * e.Amount
		}
	}
	m.seen = len(history)
}

// voidEvents returns the events of the history that are void.
func (d *drill) voidEvents() []event {
	return slices.DeleteFunc(slices.Clone(d.callers.history), func(e event) bool { return !d.voids[e.at] })
}

// check ends a step and its load, during which the third team commits a new kind. Then the decisions of all instances
// and all tables must agree with the model, and the status must be green.
func (d *drill) check() {
	d.steps++
	d.deploySupport()
	d.callers.settle()
	require.False(d.t, d.t.Failed(), "a request has gone wrong")

	for _, s := range d.sites {
		d.checkSite(s)
		d.checkVoids(s)
		s.status.TurnsGreen()
	}
	d.checkSink()
	d.sink.status.TurnsGreen()
}

// checkSite compares a site's decisions and tables with its model, while the callers rest.
func (d *drill) checkSite(s *site) {
	require.NoError(d.t, s.model.follow(d.callers.history, d.voids, s.release))
	for wallet, want := range s.model.balances {
		for _, in := range s.instances {
			_, body := call(d.t.Context(), http.MethodPost, in.url+"/inquiry", entry{Wallet: int64(wallet)})
			require.JSONEq(d.t, fmt.Sprintf(`{"error": "the balance is %d"}`, want), string(body), "what %s decides on in wallet %d", in.output, wallet)
		}
		var balance int64
		require.NoError(d.t, s.pool.QueryRowContext(d.t.Context(), fmt.Sprint("SELECT balance FROM wallets WHERE wallet = ", wallet)).Scan(&balance))
		require.Equal(d.t, want, balance, "wallet %d on %s", wallet, s.name)
	}
	d.checkEntries(s)
}

// checkVoids checks that a site has no void event, but still knows their idempotency keys.
func (d *drill) checkVoids(s *site) {
	for _, e := range d.voidEvents() {
		require.False(d.t, s.model.has(e), "%s still has the void event %+v", s.name, e)

		status, _ := call(d.t.Context(), http.MethodPost, s.instances[0].url+"/inquiry", e.entry)
		require.Equal(d.t, http.StatusGone, status, "the key of a void event on %s", s.name)
	}
}

func (d *drill) checkSink() {
	d.sink.model.follow(d.callers.history, d.voids)
	require.False(d.t, slices.ContainsFunc(d.voidEvents(), d.sink.model.has), "the sink still has a void event")
	require.Equal(d.t, d.sink.model.amounts, d.sinkRows(), "the sink's amounts, by request")
}

func (d *drill) checkEntries(s *site) {
	rows, err := s.pool.QueryContext(d.t.Context(), "SELECT * FROM entries")
	require.NoError(d.t, err)
	defer rows.Close()
	columns, err := rows.Columns() // a migration adds the last one
	require.NoError(d.t, err)

	missing := maps.Clone(s.model.entries)
	for rows.Next() {
		var e entry
		require.NoError(d.t, rows.Scan([]any{&e.Request, &e.Kind, &e.Wallet, &e.Amount, &e.Memo, &e.Fee}[:len(columns)]...))
		if e != missing[e.Request] {
			require.Equal(d.t, missing[e.Request], e, "an entry on %s", s.name)
		}
		delete(missing, e.Request)
	}
	require.NoError(d.t, rows.Err())
	require.Empty(d.t, missing, "entries are missing on %s", s.name)
}
