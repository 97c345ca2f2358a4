package applybench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/pprof"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/bench/measure"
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

// batchMax is the highest number of transactions in one SQL transaction. It is the
// applier's default.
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
	View, Hand   Speed
}

// Ratio returns the speed of the applier, divided by the speed of the hand-written SQL.
func (c Case) Ratio() float64 { return c.View.PerSec / c.Hand.PerSec }

// Speed has the best figures of several runs.
type Speed struct {
	PerSec float64 // transactions per second
	CPU    float64 // CPU time of this process for one transaction, in microseconds
}

// better replaces each figure that the run has improved.
func (s *Speed) better(transactions int, r run) {
	n := float64(transactions)
	s.PerSec = max(s.PerSec, n/r.took.Seconds())
	if cpu := float64(r.cpu.Microseconds()) / n; s.CPU == 0 || cpu < s.CPU {
		s.CPU = cpu
	}
}

// run is the time that a run took, and the CPU time that this process used meanwhile.
type run struct{ took, cpu time.Duration }

// clock starts to measure a run. The function that it returns ends the run.
func clock() func() run {
	began, cpu := time.Now(), measure.OwnCPU()
	return func() run { return run{time.Since(began), measure.OwnCPU() - cpu} }
}

// Figures are the results of a benchmark.
type Figures struct {
	Database string // kind of database
	Cases    []Case
	Idle     *Idle // nil if it was not measured
}

// bench is a run of the benchmark.
type bench struct {
	Options
	*kind
	base []waltz.ID // high-water mark of each partition before the benchmark's transactions
}

func kindOf(address string) (*kind, error) {
	switch {
	case sqlite.IsURL(address):
		return sqliteKind(), nil
	case postgres.IsURL(address):
		return postgresKind(), nil
	case mysql.IsURL(address):
		return mysqlKind(), nil
	}
	return nil, ErrScheme
}

// ErrScheme is returned for an address of an unknown kind of database.
var ErrScheme = errors.New("the address has an unknown scheme: want sqlite:///absolute/file, postgres://user:password@host:port/database or mysql://user:password@host:port/database")

// Run fills the log and measures every case. It leaves nothing in the database.
func Run(ctx context.Context, o Options) (Figures, error) {
	k, err := kindOf(o.Database)
	if err != nil {
		return Figures{}, err
	}
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	b := &bench{Options: o, kind: k}
	f := Figures{Database: k.name}
	if err := b.fill(ctx); err != nil {
		return f, fmt.Errorf("fill the log: %w", err)
	}
	for _, way := range []Way{PerRecord, PerBatch} {
		for _, partitions := range b.counts() {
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

// counts returns the numbers of partitions to measure with.
func (b *bench) counts() []int {
	if b.Partitions == 1 {
		return []int{1}
	}
	return []int{1, b.Partitions}
}

// fill appends the transactions that the cases need. Partition 0 gets more than the
// others, because one case applies it alone.
func (b *bench) fill(ctx context.Context) (err error) {
	b.Progress(fmt.Sprintf("appending %d transactions", 2*b.Transactions))
	counts := make([]int, b.Partitions)
	for p := range counts {
		counts[p] = b.Transactions / b.Partitions
	}
	counts[0] = b.Transactions
	b.base, err = fill(ctx, b.Client, counts)
	return err
}

// compare runs one case: the applier and the hand-written SQL in turns.
func (b *bench) compare(ctx context.Context, way Way, partitions int) (Case, error) {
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
	for round := range b.Rounds {
		b.Progress(fmt.Sprintf("%s, partitions %d, round %d of %d", way, partitions, round+1, b.Rounds))
		for turn := range 2 {
			best, do, keys := &c.View, b.runView, viewKeys
			if (round+turn)%2 == 1 {
				best, do, keys = &c.Hand, b.runHand, handKeys
			}
			r, err := b.inPlace(ctx, keys, want, func(ctx context.Context, p *place) (run, error) { return do(ctx, p, s, way) })
			if err != nil {
				return c, err
			}
			best.better(c.Transactions, r)
		}
	}
	return c, nil
}

// inPlace calls do with a new place, and then checks the tables. In CPU profiles, the
// label "keys" tells the applier's work from the hand-written SQL's.
func (b *bench) inPlace(ctx context.Context, keys string, want sums, do func(context.Context, *place) (run, error)) (r run, err error) {
	p, err := b.newPlace(ctx, b.Database)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, p.close(ctx)) }()
	pprof.Do(ctx, pprof.Labels("keys", keys), func(ctx context.Context) { r, err = do(ctx, p) })
	if err != nil {
		return r, err
	}
	return r, p.check(ctx, keys, want)
}

// runView applies a stretch with an applier, and measures that.
func (b *bench) runView(ctx context.Context, p *place, s stretch, way Way) (r run, err error) {
	err = b.onView(ctx, p, s, way, func(ctx context.Context, v view, start func()) error {
		stop := clock()
		start()
		for partition := range s.base {
			if err := v.WaitFor(ctx, waltz.Partition(partition), waltz.ID(s.count)-1); err != nil {
				return err
			}
		}
		r = stop()
		return nil
	})
	return r, err
}

// onView opens a view and calls do, which must call start to run the view. Afterwards,
// onView stops and closes the view.
func (b *bench) onView(ctx context.Context, p *place, s stretch, way Way, do func(ctx context.Context, v view, start func()) error) error {
	v, err := p.open(ctx, s, p.Address, way, applier.Options{Name: "bench", BatchTransactionsMax: batchMax, Logger: b.Logger})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	started, ended := false, make(chan error, 1)
	err = do(ctx, v, func() {
		started = true
		go func() {
			err := v.Run(ctx)
			cancel(err)
			ended <- err
		}()
	})
	cancel(nil)
	if started {
		if failed := <-ended; failed != nil {
			err = failed // this is the cause of err, which only says that the wait was cut short
		}
	}
	return errors.Join(err, v.Close())
}

// runHand applies a stretch with hand-written SQL, and measures that.
func (b *bench) runHand(ctx context.Context, p *place, s stretch, way Way) (r run, err error) {
	h, err := p.byHand(ctx, p.Address, way, len(s.base))
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, h.close()) }()
	stop := clock()
	g, ctx := errgroup.WithContext(ctx)
	for partition := range s.base {
		g.Go(func() error {
			return s.each(ctx, waltz.Partition(partition), batchMax, func(rs []record) error { return h.apply(ctx, waltz.Partition(partition), rs) })
		})
	}
	err = g.Wait()
	return stop(), err
}
