// Package sinkbench compares a declarative sink with hand-written SQL for the same tables: the
// balance of each account, and what was booked each day.
//
// The hand-written handlers use package applier, too, and the fastest SQL that we know for each
// database. They decode the data with encoding/json into a struct, as most applications do.
package sinkbench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/bench/measure"
	"github.com/waltz-log/waltz/internal/sqldb/scratch"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a benchmark. All must be set, except Progress.
type Options struct {
	Client       *waltz.Client
	Database     string
	Transactions int // in all partitions together
	Rounds       int // the fastest run of each kind counts
	Progress     func(string)
}

// Speed has the best figures of several runs.
type Speed struct {
	PerSec float64 // transactions per second
	CPU    float64 // CPU time of this process for one transaction, in microseconds
	Allocs float64 // allocations of this process for one transaction
}

// Figures are the results. The parts are the time for one transaction, in microseconds. Decode and
// Evaluate happen while the batch before is being written.
type Figures struct {
	Database               string
	Transactions           int
	Sink, Hand             Speed
	Decode, Evaluate, Fold float64
	Write                  float64 // all that happens in the SQL transaction but Fold

	// Split is the sink if each partition writes rows of its own, which are merged when they are read.
	// Otherwise, the partitions change the same rows. With one partition, it is zero.
	Split Speed

	// Idle and HandIdle are the median time from the answer to an append until the tables show the
	// transaction, while nothing else happens.
	Idle, HandIdle time.Duration
}

// header is the header of the benchmark's transactions.
const header = 7010

// accounts is the number of accounts in each partition.
const accounts = 10_000

type posting struct {
	Account     int64  `json:"account"`
	Side        string `json:"side"`
	AmountMinor int64  `json:"amount_minor"`
}

type entry struct {
	Kind        string    `json:"kind"`
	Type        string    `json:"type"`
	BookedOn    string    `json:"booked_on"`
	AmountMinor int64     `json:"amount_minor"`
	Postings    []posting `json:"postings"`
}

var entries = waltz.Kind[entry]{Header: header, Name: "bench.entry", Codec: waltz.JSON[entry]()}

const file = `
sink: bench
source:
  headers: [7010]
  record:
    type: text(16)
    booked_on: date
    amount_minor: int64
    postings: [{ account: int64, side: text(2), amount_minor: int64 }]
target: sqlite:///unused
views:
  - table: sink_balance
    partitions: shared
    each: { p: d.postings }
    key: { account: p.account }
    add: { balance: 'p.side == "CR" ? p.amount_minor : -p.amount_minor' }
    count: changes
  - table: sink_daily
    partitions: shared
    key: { day: d.booked_on, type: d.type }
    count: transactions
    add: { amount_minor: d.amount_minor }
`

// Run fills the log and measures. It leaves nothing in the database.
func Run(ctx context.Context, o Options) (f Figures, err error) {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	h, err := handOf(o.Database)
	if err != nil {
		return f, err
	}
	f = Figures{Database: h.name, Transactions: o.Transactions}
	o.Progress(fmt.Sprintf("appending %d transactions", o.Transactions))
	if err := fill(ctx, o.Client, o.Transactions); err != nil {
		return f, err
	}
	for round := range o.Rounds {
		o.Progress(fmt.Sprintf("round %d of %d", round+1, o.Rounds))
		for turn := range 2 {
			best, open := &f.Sink, openSink(file, nil)
			if (round+turn)%2 == 1 {
				best, open = &f.Hand, h.open
			}
			if _, err := run(ctx, o, h, open, best); err != nil {
				return f, err
			}
		}
		if o.Client.Partitions() > 1 {
			if _, err := run(ctx, o, h, openSink(strings.ReplaceAll(file, "partitions: shared", "partitions: split"), nil), &f.Split); err != nil {
				return f, err
			}
		}
	}
	o.Progress("measuring the parts")
	if err := f.measureParts(ctx, o, h); err != nil {
		return f, err
	}
	o.Progress("measuring an idle log")
	if f.Idle, err = idle(ctx, o, h, openSink(file, nil)); err != nil {
		return f, err
	}
	f.HandIdle, err = idle(ctx, o, h, h.open)
	return f, err
}

// measureParts runs the sink once more with a meter.
func (f *Figures) measureParts(ctx context.Context, o Options, h *hand) error {
	var m sinks.Meter
	written, err := run(ctx, o, h, openSink(file, &m), new(Speed))
	micros := func(nanos int64) float64 { return float64(nanos) / 1000 / float64(o.Transactions) }
	f.Decode, f.Evaluate, f.Fold = micros(m.Decode.Load()), micros(m.Evaluate.Load()), micros(m.Fold.Load())
	f.Write = micros(int64(written)) - f.Fold
	return err
}

// opener opens a view in an empty database.
type opener func(ctx context.Context, log applier.Log, address string, o applier.Options) (sinks.View, error)

func openSink(file string, m *sinks.Meter) opener {
	return func(ctx context.Context, log applier.Log, address string, o applier.Options) (sinks.View, error) {
		s, err := sinks.Parse("bench.yaml", []byte(file), sinks.Options{DB: address, Meter: m})
		if err != nil {
			return nil, err
		}
		return s.OpenLog(ctx, log, o)
	}
}

// onView opens a view in an empty database and calls do, and then closes and removes everything.
func onView(ctx context.Context, o Options, h *hand, open opener, hooks applier.Hooks, do func(v sinks.View, address string) error) (err error) {
	place, err := scratch.New(ctx, o.Database, "waltz_bench_", h.openDB)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, place.Drop(context.WithoutCancel(ctx))) }()
	if err := h.create(ctx, place.Address); err != nil {
		return err
	}
	v, err := open(ctx, applier.FromClient(o.Client), place.Address, applier.Options{Name: "hand", NoKeys: true, Hooks: hooks})
	if err != nil {
		return err
	}
	return errors.Join(do(v, place.Address), v.Close())
}

// run applies the whole log to an empty database. written is the time in SQL transactions.
func run(ctx context.Context, o Options, h *hand, open opener, best *Speed) (written time.Duration, err error) {
	var spent atomic.Int64
	hooks := applier.Hooks{Applied: func(_ waltz.Partition, _ int, _ waltz.ID, took time.Duration) { spent.Add(int64(took)) }}
	err = onView(ctx, o, h, open, hooks, func(v sinks.View, address string) error {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		began, cpu := time.Now(), measure.OwnCPU()
		if err := whileRunning(ctx, v, func() error { return catchUp(ctx, o.Client, v) }); err != nil {
			return err
		}
		took, used := time.Since(began), measure.OwnCPU()-cpu
		runtime.ReadMemStats(&after)
		n := float64(o.Transactions)
		if rate := n / took.Seconds(); rate > best.PerSec {
			*best = Speed{rate, float64(used.Microseconds()) / n, float64(after.Mallocs-before.Mallocs) / n}
		}
		return h.check(ctx, address, o.Transactions)
	})
	return time.Duration(spent.Load()), err
}

// idleCount is the number of transactions that are appended to the idle log. The first tenth does not
// count, because statements are still being prepared.
const idleCount = 200

// idle appends transactions one by one, and measures how soon the tables show them.
func idle(ctx context.Context, o Options, h *hand, open opener) (median time.Duration, err error) {
	err = onView(ctx, o, h, open, applier.Hooks{}, func(v sinks.View, _ string) error {
		return whileRunning(ctx, v, func() error {
			if err := catchUp(ctx, o.Client, v); err != nil {
				return err
			}
			var all []time.Duration
			for i := range idleCount {
				id, err := put(ctx, o.Client, 0, i)
				began := time.Now()
				if err == nil {
					err = v.WaitFor(ctx, 0, id)
				}
				if err != nil {
					return err
				}
				all = append(all, time.Since(began))
			}
			all = all[idleCount/10:]
			slices.Sort(all)
			median = all[len(all)/2]
			return nil
		})
	})
	return median, err
}

// whileRunning calls do while the view applies the log.
func whileRunning(ctx context.Context, v sinks.View, do func() error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	err := do()
	stop()
	return errors.Join(<-ended, err)
}

// catchUp waits until the view has everything that is in the log.
func catchUp(ctx context.Context, c *waltz.Client, v sinks.View) error {
	for p := range c.Partitions() {
		end, err := c.HighWaterMark(ctx, waltz.Partition(p))
		if err == nil {
			err = v.WaitFor(ctx, waltz.Partition(p), end)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// appenders is the number of concurrent appends to a partition while the log is filled.
const appenders = 256

// fill appends n transactions, spread over all partitions.
func fill(ctx context.Context, c *waltz.Client, n int) error {
	g, ctx := errgroup.WithContext(ctx)
	for p := range c.Partitions() {
		var next atomic.Int64
		for range appenders {
			g.Go(func() error {
				for i := int(next.Add(1)-1)*c.Partitions() + p; i < n; i = int(next.Add(1)-1)*c.Partitions() + p {
					if _, err := put(ctx, c, p, i); err != nil {
						return err
					}
				}
				return nil
			})
		}
	}
	return g.Wait()
}

// put appends a transfer to a partition.
func put(ctx context.Context, c *waltz.Client, p, i int) (waltz.ID, error) {
	data, err := entries.Codec.Encode(nth(p, i))
	if err != nil {
		return 0, err
	}
	return c.Append(ctx, waltz.Partition(p), waltz.Transaction{Header: header, Data: data})
}

// nth returns a transfer between two accounts of a partition.
func nth(p, i int) entry {
	from := int64(p*accounts + i*7919%accounts)
	to := int64(p*accounts + (i*31+1)%accounts)
	amount := int64(i%99_999) + 1
	return entry{
		Kind: "TRANSFER", Type: []string{"PRIJEM", "VYDAJ", "VYBER"}[i%3], AmountMinor: amount,
		BookedOn: time.Date(2024, 1, 1+i/200%365, 0, 0, 0, 0, time.UTC).Format(time.DateOnly),
		Postings: []posting{{from, "DR", amount}, {to, "CR", amount}},
	}
}

// onDB calls do with a pool for a database.
func onDB(open func(string) (*sql.DB, error), address string, do func(*sql.DB) error) error {
	db, err := open(address)
	if err != nil {
		return err
	}
	return errors.Join(do(db), db.Close())
}
