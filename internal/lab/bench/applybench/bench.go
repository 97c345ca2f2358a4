package applybench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/pprof"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/waltz"
)

// Way says how transactions are turned into SQL.
type Way string

// The ways.
const (
	PerRecord Way = "per_record" // statements for each record, pipelined if the driver can do that
	PerBatch  Way = "per_batch"  // statements for many rows
)

// PartitionsMax is the highest number of partitions that can be applied at once.
const PartitionsMax = 64

// batchMax is the applier's default for the number of transactions in one SQL transaction.
const batchMax = 5000

// RecordShare says that only a fifth of the transactions is applied record by record.
// That can take a hundred times as long as applying them in batches.
const RecordShare = 5

// Options are the options of a benchmark. Fields without a default must be set.
type Options struct {
	Client       *waltz.Client // client of the log; the benchmark appends to it
	Database     string        // address: sqlite://, postgres:// or mysql://
	Partitions   int           // number of partitions in the cases with several; 1 leaves these cases out
	Transactions int           // number in each case; divided by RecordShare when applied record by record
	Rounds       int           // number of runs of each kind; the fastest counts
	Idle         int           // transactions for measuring an idle log; 0 leaves that out
	Batch        int           // most transactions in one SQL transaction; default: that of the applier
	NoKeys       bool          // the transactions have no business keys
	Logger       *slog.Logger  // default: none
	Progress     func(string)  // called with a text when a new step begins; default: none
}

// Check returns an error if a number in the options is wrong. It does not check the log
// and the database.
func (o Options) Check() error {
	if o.Partitions < 1 || o.Partitions > PartitionsMax || o.Transactions < RecordShare*o.Partitions || o.Rounds < 1 || o.Idle < 0 {
		return fmt.Errorf("want 1 to %d partitions, at least %d transactions for each, and at least one round", PartitionsMax, RecordShare)
	}
	return nil
}

// Case has the results for one way and one number of partitions. View is the applier,
// and Hand is the hand-written SQL.
type Case struct {
	Way          Way
	Partitions   int
	Transactions int
	View, Hand   bench.Speed
}

// Ratio returns the speed of the applier, divided by the speed of the hand-written SQL.
func (c Case) Ratio() float64 { return c.View.PerSec / c.Hand.PerSec }

// Figures are the results of a benchmark.
type Figures struct {
	Database string // kind of database
	Cases    []Case
	Idle     *Idle // nil if it was not measured
}

// comparison is a run of the benchmark.
type comparison struct {
	Options
	*kind
	base []waltz.ID // high-water mark of each partition before the benchmark's transactions
}

// prepare appends the transactions that the cases need.
func prepare(ctx context.Context, o Options) (*comparison, error) {
	k, err := kindOf(o.Database)
	if err != nil {
		return nil, err
	}
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	o.Batch = cmp.Or(o.Batch, batchMax)
	o.Progress(fmt.Sprintf("appending %d transactions", 2*o.Transactions))
	counts := slices.Repeat([]int{o.Transactions / o.Partitions}, o.Partitions)
	counts[0] = o.Transactions // one case applies partition 0 alone
	base, err := o.fill(ctx, counts)
	if err != nil {
		return nil, fmt.Errorf("fill the log: %w", err)
	}
	return &comparison{o, k, base}, nil
}

// Run fills the log and measures every case. It leaves nothing in the database.
func Run(ctx context.Context, o Options) (Figures, error) {
	b, err := prepare(ctx, o)
	if err != nil {
		return Figures{}, err
	}
	f := Figures{Database: string(b.dialect)}
	for _, way := range []Way{PerRecord, PerBatch} {
		for _, partitions := range slices.Compact([]int{1, o.Partitions}) {
			c, err := b.compare(ctx, way, partitions)
			if err != nil {
				return f, fmt.Errorf("%s, %d partitions: %w", way, partitions, err)
			}
			f.Cases = append(f.Cases, c)
		}
	}
	if o.Idle > 0 {
		if f.Idle, err = b.idle(ctx); err != nil {
			return f, fmt.Errorf("idle log: %w", err)
		}
	}
	return f, nil
}

// compare runs one case: the applier and the hand-written SQL in turns.
func (b *comparison) compare(ctx context.Context, way Way, partitions int) (Case, error) {
	n := b.Transactions / partitions
	if way == PerRecord {
		n /= RecordShare
	}
	s := stretch{b.Client, b.base[:partitions], n}
	c := Case{Way: way, Partitions: partitions, Transactions: n * partitions}
	want, err := s.sums(ctx)
	if err != nil {
		return c, err
	}
	err = bench.Turns(b.Rounds, func(round string) { b.Progress(fmt.Sprintf("%s, partitions %d, %s", way, partitions, round)) },
		func() error {
			return b.checked(ctx, viewKeys, want, func(ctx context.Context, address string) error { return b.runView(ctx, address, s, &c) })
		},
		func() error {
			return b.checked(ctx, handKeys, want, func(ctx context.Context, address string) error { return b.runHand(ctx, address, s, &c) })
		})
	return c, err
}

// checked calls do with the address of empty tables, and then checks them. In CPU profiles, the
// label "keys" tells the applier's work from the hand-written SQL's.
func (b *comparison) checked(ctx context.Context, keys string, want sums, do func(ctx context.Context, address string) error) error {
	return bench.WithTables(ctx, b.Database, b.tables, func(address string) (err error) {
		pprof.Do(ctx, pprof.Labels("keys", keys), func(ctx context.Context) { err = do(ctx, address) })
		if err != nil {
			return err
		}
		return check(ctx, address, keys, want)
	})
}

func (b *comparison) openView(ctx context.Context, address string, s stretch, way Way) (bench.View, error) {
	return b.views[way](ctx, s, address, applier.Options{Name: "bench", BatchTransactionsMax: b.Batch, Logger: b.Logger})
}

// runView applies a stretch with an applier, and measures that.
func (b *comparison) runView(ctx context.Context, address string, s stretch, c *Case) error {
	v, err := b.openView(ctx, address, s, c.Way)
	if err != nil {
		return err
	}
	return errors.Join(c.View.Apply(ctx, s, v, c.Transactions), v.Close())
}

// runHand applies a stretch with hand-written SQL, and measures that.
func (b *comparison) runHand(ctx context.Context, address string, s stretch, c *Case) error {
	h, err := b.byHand(ctx, address, c.Way, len(s.base))
	if err != nil {
		return err
	}
	stop := c.Hand.Clock(c.Transactions)
	g, ctx := errgroup.WithContext(ctx)
	for p := range waltz.Partition(len(s.base)) {
		g.Go(func() error { return s.each(ctx, p, b.Batch, func(rs []record) error { return h.apply(ctx, p, rs) }) })
	}
	err = g.Wait()
	stop()
	return errors.Join(err, h.close())
}
