package transferbench

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	ledgerservice "github.com/waltz-log/waltz/examples/ledger/service"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/txcontext"
)

// ledgerWay is the service of examples/ledger. It has only the state Young.
const ledgerWay Way = "ledger"

// ledgerDeposit is less than deposit, because the ledger's own account holds the sum of all deposits.
const ledgerDeposit int64 = 10_000_000_000

// BenchmarkLedger compares the ledger and the way Contexts with SQL. See benchSession for its settings.
//
//	go test ./internal/lab/bench/transferbench -run '^$' -bench Ledger -benchtime 1x
func BenchmarkLedger(b *testing.B) {
	s := benchSession(b)
	s.Cases = []string{"spread", "crowded", "hot"}
	s.States = map[State][]int{Young: {1, 2}}
	s.Ways = []Way{ledgerWay, Contexts}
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
		s.Cases = []string{"crowded"}
		s.States = map[State][]int{Young: {2}}
		s.Ways = []Way{ledgerWay}
		s.examples = map[Way]func(dialect, string) program{ledgerWay: withLedger}

		r, err := Run(t.Context(), s.Options)

		require.NoError(t, err)
		require.Len(t, r.Rows, 1)
		require.Positive(t, r.Rows[0].Service.PerSec)
	})
}

func withLedger(dialect, string) program {
	return program{connect: connectLedger, openAll: openLedgerAccounts}
}

// ledgerApp is an instance of the ledger, whose accounts count from 1.
type ledgerApp struct {
	*ledgerservice.Service
	today ledger.Date
}

func connectLedger(ctx context.Context, database string, o service.Options, hooks txcontext.Hooks) (application, error) {
	db, err := view.ParseDatabase(database)
	if err != nil {
		return nil, err
	}
	s, err := ledgerservice.New(ctx, ledgerservice.Options{
		LogOptions: ledgerservice.LogOptions{Log: o.Log, Schemes: o.Schemes, Logger: o.Logger},
		Database:   db, Runner: txcontext.Options{Hooks: hooks},
	})
	return ledgerApp{s, ledger.DateOf(time.Now())}, err
}

// openLedgerAccounts also creates the views in which the site checks the ledger's tables.
func openLedgerAccounts(ctx context.Context, b *fleet, accounts int) error {
	err := sqldb.Exec(ctx, b.database,
		fmt.Sprintf(`CREATE VIEW accounts AS SELECT account_id - 1 AS id, balance_minor + %d AS balance
			FROM account WHERE account_id > 0`, deposit-ledgerDeposit),
		`CREATE VIEW transfers AS SELECT id FROM entry WHERE from_account > 0 AND to_account > 0`)
	if err != nil {
		return err
	}

	// The later instances decline, but afterwards they have the accounts in memory, too.
	for i, in := range b.instances {
		app := in.application.(ledgerApp)
		err := bench.Fill(ctx, accounts, func(ctx context.Context, id int) error {
			_, err := app.Open(ctx, ledger.Account(id+1), ledgerDeposit, app.today, txcontext.DeclineAtOnce())
			if i > 0 && errors.Is(err, ledger.ErrExists) {
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
		if err := b.CatchUp(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (a ledgerApp) pay(ctx context.Context, key string, t transfer) error {
	_, err := a.Transfer(ctx, ledger.Order{
		Key: key, From: ledger.Account(t.Payer + 1), To: ledger.Account(t.Payee + 1),
		AmountMinor: t.Amount, Type: "TRANSFER", BookedOn: a.today,
	})
	return err
}

func (a ledgerApp) Run(ctx context.Context) error {
	err := a.While(ctx, true, func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
	return errors.Join(err, a.Close())
}
