// Package sinkbench compares a declarative sink with hand-written SQL for the same tables: the
// balance of each account, and what was booked each day.
//
// The hand-written handlers use package applier, too, and the fastest SQL that we know for each
// database. They decode the data with encoding/json into a struct, as most applications do.
//
// With decimals, the hand-written code calculates in whole cents, and on SQLite it stores them. The sink keeps a
// decimal as text there, which SQLite parses and prints again for each change.
package sinkbench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a benchmark. All must be set, except Decimals.
type Options struct {
	Client       *waltz.Client
	Database     string
	Transactions int  // in all partitions together
	Rounds       int  // the fastest run of each kind counts
	Decimals     bool // amounts are decimals such as 12.34, and no whole numbers
	Progress     func(string)
}

// Figures is what waltz bench sink prints. Decode and Evaluate happen while the batch before is being written.
type Figures struct {
	Database     string  `json:"database"`
	Partitions   int     `json:"partitions"`
	Transactions int     `json:"transactions"`
	PerSec       float64 `json:"tx_per_sec"`
	HandPerSec   float64 `json:"hand_tx_per_sec"`
	Ratio        float64 `json:"ratio"`
	Allocs       float64 `json:"allocs_per_tx"`
	HandAllocs   float64 `json:"hand_allocs_per_tx"`
	CPU          float64 `json:"cpu_us_per_tx"`
	HandCPU      float64 `json:"hand_cpu_us_per_tx"`
	Decode       float64 `json:"decode_us_per_tx"`
	Evaluate     float64 `json:"evaluate_us_per_tx"`
	Fold         float64 `json:"fold_us_per_tx"`
	Write        float64 `json:"write_us_per_tx"` // all that happens in the SQL transaction but Fold
	// SplitPerSec is the rate if each partition writes rows of its own, which are merged when they are read.
	// Otherwise, the partitions change the same rows. With one partition, it is zero.
	SplitPerSec float64 `json:"split_tx_per_sec,omitempty"`
	// Idle and HandIdle are the median time from the answer to an append until the tables show the
	// transaction, while nothing else happens.
	Idle     float64 `json:"idle_applied_p50_ms"`
	HandIdle float64 `json:"hand_idle_applied_p50_ms"`
}

// header is the header of the benchmark's transactions.
const header = 7010

// accounts is the number of accounts in each partition.
const accounts = 10_000

type posting[A amount] struct {
	Account int64  `json:"account"`
	Side    string `json:"side"`
	Amount  A      `json:"amount"`
}

type entry[A amount] struct {
	Kind     string       `json:"kind"`
	Type     string       `json:"type"`
	BookedOn string       `json:"booked_on"`
	Amount   A            `json:"amount"`
	Postings []posting[A] `json:"postings"`
}

func entries[A amount]() waltz.Kind[entry[A]] {
	return waltz.Kind[entry[A]]{Header: header, Name: "bench.entry", Codec: waltz.JSON[entry[A]]()}
}

const file = `
sink: bench
source:
  headers: [7010]
  record:
    type: text(16)
    booked_on: date
    amount: int64
    postings: [{ account: int64, side: text(2), amount: int64 }]
target: sqlite:///unused
views:
  - table: sink_balance
    partitions: shared
    each: { p: d.postings }
    key: { account: p.account }
    add: { balance: 'p.side == "CR" ? p.amount : -p.amount' }
    count: changes
  - table: sink_daily
    partitions: shared
    key: { day: d.booked_on, type: d.type }
    count: transactions
    add: { amount: d.amount }
`

// Run fills the log and measures. It leaves nothing in the database.
func Run(ctx context.Context, o Options) (f Figures, err error) {
	dialect, err := sqldb.DialectOf(o.Database)
	if err != nil {
		return f, err
	}
	o.Progress(fmt.Sprintf("appending %d transactions", o.Transactions))
	err = bench.Fill(ctx, o.Transactions, func(ctx context.Context, i int) error {
		_, err := o.put(ctx, i%o.Client.Partitions(), i)
		return err
	})
	if err != nil {
		return f, err
	}
	sink, hand := o.sinkOf(file, nil), handOf[int64](dialect, "bigint")
	if o.Decimals {
		hand = handOf[cents](dialect, "decimal(38,2)")
	}
	var ofSink, ofHand, ofSplit bench.Speed
	runs := []func() error{
		func() error { return o.run(ctx, sink, &ofSink) },
		func() error { return o.run(ctx, hand, &ofHand) },
	}
	if o.Client.Partitions() > 1 {
		split := o.sinkOf(strings.ReplaceAll(file, "partitions: shared", "partitions: split"), nil)
		runs = append(runs, func() error { return o.run(ctx, split, &ofSplit) })
	}
	if err := bench.Turns(o.Rounds, o.Progress, runs...); err != nil {
		return f, err
	}
	f = Figures{
		Database: string(dialect), Partitions: o.Client.Partitions(), Transactions: o.Transactions,
		PerSec: ofSink.PerSec, HandPerSec: ofHand.PerSec, Ratio: ofSink.PerSec / ofHand.PerSec, SplitPerSec: ofSplit.PerSec,
		Allocs: ofSink.Allocs, HandAllocs: ofHand.Allocs, CPU: ofSink.CPU, HandCPU: ofHand.CPU,
	}
	o.Progress("measuring the parts")
	if err := f.measureParts(ctx, o); err != nil {
		return f, err
	}
	o.Progress("measuring an idle log")
	if f.Idle, err = o.idle(ctx, sink); err != nil {
		return f, err
	}
	f.HandIdle, err = o.idle(ctx, hand)
	return f, err
}

// measureParts runs the sink once more with a meter.
func (f *Figures) measureParts(ctx context.Context, o Options) error {
	var m sinks.Meter
	var written atomic.Int64 // time in SQL transactions
	sink := o.sinkOf(file, &m)
	sink.hooks.Applied = func(_ waltz.Partition, _ int, _ waltz.ID, took time.Duration) { written.Add(int64(took)) }
	err := o.run(ctx, sink, new(bench.Speed))
	micros := func(nanos int64) float64 { return float64(nanos) / 1000 / float64(o.Transactions) }
	f.Decode, f.Evaluate, f.Fold = micros(m.Decode.Load()), micros(m.Evaluate.Load()), micros(m.Fold.Load())
	f.Write = micros(written.Load()) - f.Fold
	return err
}

// writer is the sink, or the hand-written code.
type writer struct {
	prefix string   // of its tables' names
	tables []string // a sink creates its own
	open   bench.Opener
	hooks  applier.Hooks
}

func (o Options) sinkOf(file string, m *sinks.Meter) writer {
	if o.Decimals {
		file = strings.ReplaceAll(file, "amount: int64", `amount: "decimal(12,2)"`)
	}
	return writer{prefix: "sink", open: func(ctx context.Context, log applier.Log, address string, o applier.Options) (bench.View, error) {
		s, err := sinks.Parse("bench.yaml", []byte(file), sinks.Options{DB: address, Meter: m})
		if err != nil {
			return nil, err
		}
		return s.OpenLog(ctx, log, o)
	}}
}

// onView opens a view with empty tables and calls do, and then closes and removes everything.
func (o Options) onView(ctx context.Context, w writer, do func(log applier.Log, v bench.View, address string) error) error {
	return bench.WithTables(ctx, o.Database, w.tables, func(address string) error {
		log := applier.FromClient(o.Client)
		unchecked := []string{"hand_daily"} // no collation takes two of its keys for equal
		v, err := w.open(ctx, log, address, applier.Options{Name: "hand", NoKeys: true, Hooks: w.hooks, UncheckedTables: unchecked})
		if err != nil {
			return err
		}
		return errors.Join(do(log, v, address), v.Close())
	})
}

// run applies the whole log to empty tables, and checks that they have everything.
func (o Options) run(ctx context.Context, w writer, best *bench.Speed) error {
	return o.onView(ctx, w, func(log applier.Log, v bench.View, address string) error {
		if err := best.Apply(ctx, log, v, o.Transactions); err != nil {
			return err
		}
		return sqldb.With(address, func(db *sql.DB) error {
			var changes, booked int
			var balance float64 // SQLite adds decimals as such
			err := db.QueryRowContext(ctx, fmt.Sprintf(
				"SELECT coalesce(sum(changes), 0), coalesce(sum(balance), 0), (SELECT coalesce(sum(transactions), 0) FROM %s_daily) FROM %[1]s_balance", w.prefix,
			)).Scan(&changes, &balance, &booked)
			if err == nil && (changes != 2*o.Transactions || math.Abs(balance) > 0.005 || booked != o.Transactions) {
				err = fmt.Errorf("the tables have %d changes and %d bookings of %d transactions, and the balances come to %g", changes, booked, o.Transactions, balance)
			}
			return err
		})
	})
}

// idleCount is the number of transactions that are measured on the idle log.
const idleCount = 180

// idle appends transactions one by one, and measures how soon the tables show them.
func (o Options) idle(ctx context.Context, w writer) (medianMillis float64, err error) {
	err = o.onView(ctx, w, func(log applier.Log, v bench.View, _ string) error {
		lags, _, err := bench.Lags(ctx, log, v, idleCount, func(ctx context.Context, i int) (waltz.ID, error) { return o.put(ctx, 0, i) }, nil)
		medianMillis = bench.Millis(bench.Quantile(lags, 50))
		return err
	})
	return medianMillis, err
}

// put appends a transfer to a partition.
func (o Options) put(ctx context.Context, p, i int) (waltz.ID, error) {
	encode := nth[int64]
	if o.Decimals {
		encode = nth[cents]
	}
	data, err := encode(p, i)
	if err != nil {
		return 0, err
	}
	return o.Client.Append(ctx, waltz.Partition(p), waltz.Transaction{Header: header, Data: data})
}

// nth returns a transfer between two accounts of a partition.
func nth[A amount](p, i int) ([]byte, error) {
	from := int64(p*accounts + i*7919%accounts)
	to := int64(p*accounts + (i*31+1)%accounts)
	amount := A(i%99_999) + 1
	return entries[A]().Codec.Encode(entry[A]{
		Kind: "TRANSFER", Type: []string{"PRIJEM", "VYDAJ", "VYBER"}[i%3], Amount: amount,
		BookedOn: time.Date(2024, 1, 1+i/200%365, 0, 0, 0, 0, time.UTC).Format(time.DateOnly),
		Postings: []posting[A]{{from, "DR", amount}, {to, "CR", amount}},
	})
}
