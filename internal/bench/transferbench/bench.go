// Package transferbench compares a service with well-written SQL on the same PostgreSQL. Both
// make transfers between accounts. A transfer has an idempotency key, must not overdraw the payer,
// adds a row and changes two balances. It is synced to disk before it is answered.
package transferbench

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
)

// Case is a load.
type Case struct {
	Callers  int
	Accounts int  // at least 2
	Busy     bool // account 0 pays every transfer
}

// Options of a benchmark. All must be set.
type Options struct {
	Database string        // address of a PostgreSQL database; its tables are not touched
	Dir      string        // folder for temporary logs
	Duration time.Duration // of one run; a warm-up of a quarter of it comes first
	Rounds   int
	Progress func(string)
}

// Figures are the medians of one implementation's runs.
type Figures struct {
	PerSec float64       // includes the time until the tables show every transfer
	P99    time.Duration // until the answer
}

// Result has the figures of plain SQL, and of a service with service.Changes and service.Updates.
type Result struct{ SQL, Changes, Updates Figures }

type transfer struct{ Payer, Payee, Amount int64 }

// bank is an implementation that is open.
type bank interface {
	pay(ctx context.Context, key string, t transfer) error
	// CatchUp waits until the tables show every transfer.
	CatchUp(ctx context.Context) error
}

// opener calls do with a bank on the table accounts of a database. It creates the table transfers.
type opener func(ctx context.Context, address string, do func(context.Context, bank) error) error

// deposit is the first balance of each account. No run can use it up.
const deposit = 1 << 50

// Run measures a case. The implementations take turns, each run with new tables.
func Run(ctx context.Context, o Options, c Case) (r Result, err error) {
	if dialect, _ := sqldb.DialectOf(o.Database); dialect != migrations.Postgres {
		return r, errors.New("the comparison needs PostgreSQL: want postgres://user:password@host:port/database")
	}
	turn := func(median *Figures, open opener) func() error {
		var rates []float64
		var p99s []time.Duration
		return func() error {
			f, err := o.run(ctx, c, open)
			rates, p99s = append(rates, f.PerSec), append(p99s, f.P99)
			*median = Figures{bench.Quantile(rates, 50), bench.Quantile(p99s, 50)}
			return err
		}
	}
	err = bench.Turns(o.Rounds, o.Progress,
		turn(&r.SQL, openSQL), turn(&r.Changes, serviceIn(o.Dir, withChanges())), turn(&r.Updates, serviceIn(o.Dir, withUpdates())))
	return r, err
}

// run measures one implementation once, and checks its tables.
func (o Options) run(ctx context.Context, c Case, open opener) (f Figures, err error) {
	tables := []string{
		`CREATE TABLE accounts (account bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))`,
		fmt.Sprintf(`INSERT INTO accounts SELECT generate_series(0, %d), %d`, c.Accounts-1, int64(deposit)),
	}
	err = bench.WithTables(ctx, o.Database, tables, func(address string) error {
		return open(ctx, address, func(ctx context.Context, b bank) error {
			all := &callers{Case: c, bank: b, gained: make([]atomic.Int64, c.Accounts)}
			for _, d := range []time.Duration{o.Duration / 4, o.Duration} {
				load := bench.Start(ctx, c.Callers, func() bench.Call { return all.call })
				load.Run(d)
				if err := cmp.Or(load.Drain(), b.CatchUp(ctx)); err != nil {
					return err
				}
				f = Figures{load.Tally().PerSec(), load.Tally().Quantile(99)}
			}
			return sqldb.With(address, func(db *sql.DB) error { return all.check(ctx, db) })
		})
	})
	return f, err
}

// callers make random transfers, and remember those that were answered.
type callers struct {
	Case
	bank     bank
	answered atomic.Int64
	gained   []atomic.Int64 // by account
}

func (c *callers) call(ctx context.Context) error {
	n := int64(c.Accounts)
	t := transfer{Amount: 1 + rand.Int64N(1000)}
	if !c.Busy {
		t.Payer = rand.Int64N(n)
	}
	if t.Payee = rand.Int64N(n - 1); t.Payee >= t.Payer {
		t.Payee++
	}
	if err := c.bank.pay(ctx, strconv.FormatUint(rand.Uint64(), 16), t); err != nil {
		return err
	}
	c.answered.Add(1)
	c.gained[t.Payer].Add(-t.Amount)
	c.gained[t.Payee].Add(t.Amount)
	return nil
}

// check returns an error unless the tables show exactly the transfers that were answered.
func (c *callers) check(ctx context.Context, db *sql.DB) error {
	want := make([]int64, c.Accounts)
	for i := range want {
		want[i] = deposit + c.gained[i].Load()
	}
	var rows, right int64
	err := db.QueryRowContext(ctx, `SELECT (SELECT count(*) FROM transfers), count(*) FROM accounts WHERE balance = ($1::bigint[])[account + 1]`, want).Scan(&rows, &right)
	if wrong := int64(c.Accounts) - right; err == nil && (wrong != 0 || rows != c.answered.Load()) {
		err = fmt.Errorf("the tables have %d of %d transfers, and %d wrong balances", rows, c.answered.Load(), wrong)
	}
	return err
}
