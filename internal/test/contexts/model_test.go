package contexts

import (
	"fmt"
	"maps"
	"net/http"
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

func sign(kind string) int64 {
	return map[string]int64{"credit": 1, "debit": -1}[strings.TrimRight(kind, "0123456789")]
}

// follow adds the events that are new, except those that were discarded. A release may also skip a kind that it does
// not handle, but never one that moves money.
func (m *model) follow(history []event, r release) error {
	for _, e := range history[m.seen:] {
		if m.discards[e.at] || r[e.Kind] < plain && sign(e.Kind) == 0 {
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

// check ends a step and its load. Then the decisions of all instances and the tables must agree with the model, and
// the status must be green.
func (d *drill) check() {
	d.steps++
	d.callers.settle()
	require.False(d.t, d.t.Failed(), "a request has gone wrong")

	for _, s := range d.sites {
		require.NoError(d.t, s.model.follow(d.callers.history, s.release))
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
		s.status.TurnsGreen()
	}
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
