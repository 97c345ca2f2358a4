package transferbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	ledgerservice "github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// ledgerWay is the service of examples/ledger. It has only the state Young.
const ledgerWay Way = "ledger"

// ledgerDeposit is less than deposit, which is above the ledger's largest amount.
const ledgerDeposit int64 = 10_000_000_000

// ledgerCases are loads that only the ledger and SQL run.
var ledgerCases = map[string]Case{"fee": {Callers: 64, Accounts: 10_000, Fee: true}, "ten": {Callers: 64, Accounts: 10}}

// BenchmarkLedger compares the ledger with SQL: over many accounts, with a fee that every entry pays to one account, and
// with one payer. WALTZ_BENCH_CASES can name other loads, and WALTZ_BENCH_PROFILES a folder for CPU profiles. See benchSession for its settings.
//
//	go test ./internal/lab/bench/transferbench -run '^$' -bench Ledger -benchtime 1x
func BenchmarkLedger(b *testing.B) {
	s := benchSession(b)
	s.Cases = strings.Fields(cmp.Or(os.Getenv("WALTZ_BENCH_CASES"), "spread fee hot"))
	s.Profiles = os.Getenv("WALTZ_BENCH_PROFILES")
	s.moreCases = ledgerCases
	s.States = map[State][]int{Young: {1, 2}}
	s.Ways = []Way{ledgerWay}
	s.examples = map[Way]func(dialect, string) program{ledgerWay: withLedger}

	r, err := Run(b.Context(), s.Options)
	require.NoError(b, err)

	for _, row := range r.Rows {
		b.Run(fmt.Sprintf("case=%s/way=%s/instances=%d", row.Case, row.Way, row.Instances), func(b *testing.B) {
			reportRates(b, row.Service.PerSec, row.SQL.PerSec)
			b.ReportMetric(row.Service.Executions, "executions")
			b.ReportMetric(bench.Millis(row.Service.P99), "p99-ms")
		})
	}
}

func TestTheLedgerIsExact(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, s *session) {
		s.Cases = []string{"crowded", "fee"}
		s.moreCases = map[string]Case{"fee": {Callers: 64, Accounts: 100, Fee: true}}
		s.States = map[State][]int{Young: {2}}
		s.Ways = []Way{ledgerWay}
		s.examples = map[Way]func(dialect, string) program{ledgerWay: withLedger}

		r, err := Run(t.Context(), s.Options)

		require.NoError(t, err)
		require.Len(t, r.Rows, 2)
		require.Positive(t, r.Rows[0].Service.PerSec)
	})
}

func withLedger(dialect, string) program {
	return program{
		connect: connectLedger, openAll: openLedgerAccounts,
		transfers: `(SELECT id FROM entries WHERE kind <> 'ACCOUNT_OPENED') t`,
		accounts: fmt.Sprintf(`(SELECT account_id - 1 AS id, %d + c.total_minor - coalesce(d.total_minor, 0) AS balance
			FROM credits c LEFT JOIN debits d USING (account_id)) a`, deposit-ledgerDeposit),
	}
}

// ledgerApp is an instance of the ledger, whose accounts count from 1.
type ledgerApp struct{ *ledgerservice.Service }

func connectLedger(ctx context.Context, database string, o service.Options, hooks txcontext.Hooks) (application, error) {
	db, err := ledgerservice.ParseDatabase(database)
	if err != nil {
		return nil, err
	}
	s, err := ledgerservice.Open(ctx, ledgerservice.Options{
		Log: o.Log, Database: db, Logger: o.Logger, Client: waltz.Options{Schemes: o.Schemes}, Runner: txcontext.Options{Hooks: hooks},
	})
	return ledgerApp{s}, err
}

// openLedgerAccounts brings all values into the memory of each instance, as some hours of work would.
func openLedgerAccounts(ctx context.Context, b *fleet, accounts int) error {
	first := b.instances[0].application.(ledgerApp)
	err := bench.Fill(ctx, accounts, func(ctx context.Context, id int) error {
		_, err := first.OpenAccount(ctx, ledger.Account(id+1), ledger.Opening{DepositMinor: ledgerDeposit})
		return err
	})
	if err != nil {
		return err
	}
	if err := b.CatchUp(ctx); err != nil {
		return err
	}

	for _, in := range b.instances {
		if err := bench.Fill(ctx, accounts, in.application.(ledgerApp).load); err != nil {
			return err
		}
	}
	return nil
}

func (a ledgerApp) load(ctx context.Context, id int) error {
	_, err := a.Runner.Run(ctx, txcontext.Work[ledger.Tables]{Execute: func(ctx context.Context, _ ledger.Tables, _ *txcontext.Builder) error {
		_, err := a.Balance(ctx, ledger.Account(id+1))
		return cmp.Or(err, txcontext.Decline(errOverdrawn))
	}}, txcontext.DeclineAtOnce())
	if errors.Is(err, errOverdrawn) {
		return nil
	}
	return err
}

func (a ledgerApp) pay(ctx context.Context, key string, t transfer) error {
	_, err := a.Transfer(ctx, key, ledger.Transfer{From: ledger.Account(t.Payer + 1), To: ledger.Account(t.Payee + 1), AmountMinor: t.Amount})
	return err
}

func (a ledgerApp) payWithFee(ctx context.Context, key string, t transfer, feeAccount int64) error {
	_, err := a.Post(ctx, key, ledger.Order{Legs: []ledger.Leg{
		{Account: ledger.Account(t.Payer + 1), AmountMinor: -t.Amount - 1},
		{Account: ledger.Account(t.Payee + 1), AmountMinor: t.Amount},
		{Account: ledger.Account(feeAccount + 1), AmountMinor: 1},
	}})
	return err
}

func (a ledgerApp) Run(ctx context.Context) error {
	return a.While(ctx, func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
}
