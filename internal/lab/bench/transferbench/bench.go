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

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Case is a load.
type Case struct {
	Callers   int
	Accounts  int  // at least 2
	Busy      bool // account 0 pays every transfer
	MemoryMax int  // of the service; 0: its default
}

// Cases are the loads that have names. In large, a quarter of the memory is for keys, and an account takes some 160 bytes.
var Cases = map[string]Case{
	"spread":  {Callers: 64, Accounts: 10_000},
	"crowded": {Callers: 64, Accounts: 100},
	"hot":     {Callers: 64, Accounts: 10_000, Busy: true},
	"large":   {Callers: 64, Accounts: 200_000, MemoryMax: 3 << 20},
	"single":  {Callers: 1, Accounts: 10_000},
}

// accounts returns the statements that make the table of accounts.
func (c Case) accounts() []string {
	return []string{
		`CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))`,
		fmt.Sprintf(`INSERT INTO accounts SELECT generate_series(0, %d), %d`, c.Accounts-1, int64(deposit)),
	}
}

// Way is an implementation of the bank.
type Way string

// The implementations. All but SQL are services.
const (
	SQL     Way = "sql"
	Tables  Way = "tables"  // that Waltz keeps
	Changes Way = "changes" // own SQL, with service.Changes
	Updates Way = "updates" // own SQL, with service.Updates
)

var programs = map[Way]func(Case, string) program{Tables: withTables, Changes: withChanges, Updates: withUpdates}

// Valid reports whether w is a way to write a service.
func (w Way) Valid() bool { return programs[w] != nil }

// Options of a benchmark. All but the last three must be set.
type Options struct {
	Database string        // address of a PostgreSQL database; its tables are not touched
	Dir      string        // folder for temporary logs
	Duration time.Duration // of one run; a warm-up of a quarter of it comes first
	Rounds   int
	Progress func(string)

	Log       string // default: a temporary one in this process
	Schemes   []waltz.Scheme
	Instances int // of a service; default 1
}

// Figures are the medians of one implementation's runs.
type Figures struct {
	PerSec    float64       // includes the time until the tables show every transfer
	Mean, P99 time.Duration // until the answer
}

type transfer struct{ Payer, Payee, Amount int64 }

// bank is an implementation that is open.
type bank interface {
	pay(ctx context.Context, key string, t transfer) error
	// CatchUp waits until the tables show every transfer.
	CatchUp(ctx context.Context) error
}

// opener calls do with a bank in an empty database. It creates the tables accounts and transfers.
type opener func(ctx context.Context, address string, do func(context.Context, bank) error) error

// deposit is the first balance of each account. No run can use it up.
const deposit = 1 << 50

// Run measures a case with SQL and with some services. The implementations take turns, each run with new tables.
func Run(ctx context.Context, o Options, c Case, ways ...Way) (map[Way]Figures, error) {
	if dialect, _ := sqldb.DialectOf(o.Database); dialect != migrations.Postgres {
		return nil, errors.New("the comparison needs PostgreSQL: want postgres://user:password@host:port/database")
	}
	medians := map[Way]Figures{}
	turn := func(way Way, open opener) func() error {
		var rates []float64
		var means, p99s []time.Duration
		return func() error {
			f, err := o.run(ctx, c, open)
			rates, means, p99s = append(rates, f.PerSec), append(means, f.Mean), append(p99s, f.P99)
			medians[way] = Figures{bench.Quantile(rates, 50), bench.Quantile(means, 50), bench.Quantile(p99s, 50)}
			return err
		}
	}
	turns := []func() error{turn(SQL, c.openSQL)}
	for _, way := range ways {
		turns = append(turns, turn(way, o.service(c, programs[way])))
	}
	return medians, bench.Turns(o.Rounds, o.Progress, turns...)
}

// run measures one implementation once, and checks its tables.
func (o Options) run(ctx context.Context, c Case, open opener) (f Figures, err error) {
	err = bench.WithTables(ctx, o.Database, nil, func(address string) error {
		return open(ctx, address, func(ctx context.Context, b bank) error {
			all := &callers{Case: c, bank: b, gained: make([]atomic.Int64, c.Accounts)}
			for _, d := range []time.Duration{o.Duration / 4, o.Duration} {
				load := bench.Start(ctx, c.Callers, func() bench.Call { return all.call })
				load.Run(d)
				if err := cmp.Or(load.Drain(), b.CatchUp(ctx)); err != nil {
					return err
				}
				f = Figures{load.Tally().PerSec(), load.Tally().Mean(), load.Tally().Quantile(99)}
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
	err := db.QueryRowContext(ctx, `SELECT (SELECT count(*) FROM transfers), count(*) FROM accounts WHERE balance = ($1::bigint[])[id + 1]`, want).Scan(&rows, &right)
	if wrong := int64(c.Accounts) - right; err == nil && (wrong != 0 || rows != c.answered.Load()) {
		err = fmt.Errorf("the tables have %d of %d transfers, and %d wrong balances", rows, c.answered.Load(), wrong)
	}
	return err
}
