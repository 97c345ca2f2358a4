// Package load measures transfers, through "ledger serve" or without HTTP. For comparison, it can also
// measure the same transfers in plain SQL.
package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/examples/ledger/command"
)

type loadFlags struct {
	urls             []string
	log, db          string
	connections      int
	accounts         int
	first            int64
	duration, warmup time.Duration
	seed             uint64
	baseline         string
}

// loadDeposit is the first deposit of each account. It is large enough for the whole load.
const loadDeposit = 100_000_000

// Command returns "ledger load".
func Command() *cobra.Command {
	var f loadFlags
	c := &cobra.Command{
		Use:   "load",
		Short: "Measure transfers",
		Long: `Open accounts, and make transfers between random ones over many connections. Each connection
sends its next transfer when the last one is answered.

A transfer that is answered with status 503 is sent again with the same key. Its time
includes all attempts. A transfer without an answer is sent to the next instance of --url,
and counts as a failure. If there are failures, the exit code is 1.

With --log and --db instead of --url, the transfers are made in this process, without HTTP.

The rate includes the time until the tables show every transfer.

With --baseline, the same load then runs in plain SQL on that PostgreSQL. Each transfer is
a SERIALIZABLE transaction of five statements, which is repeated if it is refused.`,
		Example: `  ledger load --url http://127.0.0.1:8080 --connections 64 --accounts 10000
  ledger load --url http://127.0.0.1:8080,http://127.0.0.1:8081 --accounts 100 --output json
  ledger load --log waltz://127.0.0.1:7171 --db sqlite:///tmp/bank/view.db`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := f.check(c); err != nil {
				return err
			}
			return measure(c, f)
		},
	}
	c.Flags().StringSliceVar(&f.urls, "url", nil, "address of ledger serve; several, separated by commas, share the load")
	c.Flags().StringVar(&f.log, "log", "", "the log, to make the transfers without HTTP; needs --db")
	c.Flags().StringVar(&f.db, "db", "", "the database for --log")
	c.Flags().IntVar(&f.connections, "connections", 64, "number of connections")
	c.Flags().IntVar(&f.accounts, "accounts", 10_000, "number of accounts, at least 2")
	c.Flags().Int64Var(&f.first, "first-account", 1_000_001, "number of the first account; the others follow it")
	c.Flags().DurationVar(&f.duration, "duration", 10*time.Second, "how long to measure")
	c.Flags().DurationVar(&f.warmup, "warmup", 2*time.Second, "how long to run before the measurement")
	c.Flags().Uint64Var(&f.seed, "seed", 1, "seed of the random accounts and amounts")
	c.Flags().StringVar(&f.baseline, "baseline", "", "also measure SERIALIZABLE transfers in plain SQL: postgres://user:password@host:port/database")
	command.OutputFlag(c, "table", "json")
	return c
}

func (f *loadFlags) check(c *cobra.Command) error {
	if direct := f.log != "" && f.db != ""; direct == (len(f.urls) > 0) || !direct && f.log+f.db != "" {
		return command.Usagef("%s needs --url, or both --log and --db; see %[1]s --help", c.CommandPath())
	}
	for _, s := range f.urls {
		if u, err := url.Parse(s); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			return command.Usagef("--url: want http://host:port")
		}
	}
	if f.baseline != "" {
		if err := checkBaseline(f.baseline); err != nil {
			return err
		}
	}
	switch {
	case f.connections < 1 || f.connections > 10_000:
		return command.Usagef("--connections %d: want 1 to 10,000", f.connections)
	case f.accounts < 2:
		return command.Usagef("--accounts %d: want at least 2", f.accounts)
	case f.first < 1:
		return command.Usagef("--first-account %d: want at least 1", f.first)
	case f.duration <= 0 || f.warmup < 0:
		return command.Usagef("--duration %s, --warmup %s: want a duration above 0, and a warm-up of at least 0", f.duration, f.warmup)
	}
	return nil
}

// loadResult is the result. It has the fields of the baseline only if --baseline was given.
type loadResult struct {
	Connections     int     `json:"connections"`
	Accounts        int     `json:"accounts"`
	Seconds         float64 `json:"seconds"`
	Transfers       int64   `json:"transfers"`
	TransfersPerSec float64 `json:"transfers_per_sec"`
	P50Ms           float64 `json:"p50_ms"`
	P99Ms           float64 `json:"p99_ms"`
	Declined        int64   `json:"declined"`
	Unavailable     int64   `json:"unavailable"`    // answers with status 503; the transfers were sent again
	Failures        int64   `json:"failures"`       // requests without an answer; they were sent to another instance
	BehindSeconds   float64 `json:"behind_seconds"` // until the tables had everything after the last transfer; counts in transfers_per_sec

	BaselineTransfersPerSec float64 `json:"baseline_transfers_per_sec,omitempty"`
	BaselineP50Ms           float64 `json:"baseline_p50_ms,omitempty"`
	BaselineP99Ms           float64 `json:"baseline_p99_ms,omitempty"`
	BaselineRetries         int64   `json:"baseline_retries,omitempty"`
}

// target makes the transfers of a load.
type target interface {
	open(ctx context.Context, connection int, account int64) error
	// transfer reports whether the transfer was declined, and how often it was sent again.
	transfer(ctx context.Context, d draw) (declined bool, again int64, err error)
	// applied waits until the tables have every transfer.
	applied(ctx context.Context) error
	// failures returns how many requests got no answer.
	failures() int64
}

func measure(c *cobra.Command, f loadFlags) error {
	if f.log != "" {
		return inProcess(c, f, func(ctx context.Context, t target) error { return measureOn(ctx, c, f, t) })
	}
	g := newGateway(f)
	defer g.client.CloseIdleConnections()
	return measureOn(c.Context(), c, f, g)
}

func measureOn(ctx context.Context, c *cobra.Command, f loadFlags, on target) error {
	fmt.Fprintf(c.ErrOrStderr(), "opening %s accounts\n", command.Count(f.accounts))
	if err := openForLoad(ctx, f, on); err != nil {
		return err
	}
	fmt.Fprintf(c.ErrOrStderr(), "transferring over %d connections for %s\n", f.connections, f.warmup+f.duration)
	t, err := closedLoop(ctx, f, on.transfer)
	if err != nil {
		return err
	}
	ended := time.Now()
	if err := on.applied(ctx); err != nil {
		return fmt.Errorf("wait until the tables have every transfer: %w", err)
	}
	t.behind = time.Since(ended)
	r := loadResult{
		Connections: f.connections, Accounts: f.accounts, Seconds: t.duration(f).Seconds(), Transfers: t.done.Load(),
		TransfersPerSec: t.perSec(f), P50Ms: t.times.Ms(50), P99Ms: t.times.Ms(99),
		Declined: t.declined.Load(), Unavailable: t.again.Load(), Failures: on.failures(), BehindSeconds: t.behind.Seconds(),
	}
	if f.baseline != "" {
		fmt.Fprintf(c.ErrOrStderr(), "making the same transfers in plain SQL\n")
		b, err := measureBaseline(ctx, f)
		if err != nil {
			return fmt.Errorf("baseline: %w", err)
		}
		r.BaselineTransfersPerSec, r.BaselineP50Ms, r.BaselineP99Ms, r.BaselineRetries = b.perSec(f), b.times.Ms(50), b.times.Ms(99), b.again.Load()
	}
	if err := r.print(c); err != nil {
		return err
	}
	if r.Failures > 0 {
		return fmt.Errorf("%s requests got no answer, and were sent to another instance", command.Count(r.Failures))
	}
	return nil
}

func (r loadResult) print(c *cobra.Command) error {
	if command.Output(c) == "json" {
		return command.PrintJSON(c.OutOrStdout(), r)
	}
	fields := [][2]string{
		{"transfers", fmt.Sprintf("%s over %d connections between %s accounts", command.Count(r.Transfers), r.Connections, command.Count(r.Accounts))},
		{"throughput", command.Count(int64(r.TransfersPerSec)) + " transfers/s"},
		{"latency", fmt.Sprintf("p50 %.2f ms, p99 %.2f ms", r.P50Ms, r.P99Ms)},
		{"declined", command.Count(r.Declined)},
		{"unavailable", command.Count(r.Unavailable)},
		{"failures", command.Count(r.Failures)},
	}
	if r.BaselineTransfersPerSec > 0 {
		fields = append(fields,
			[2]string{"plain SQL", command.Count(int64(r.BaselineTransfersPerSec)) + " transfers/s"},
			[2]string{"its latency", fmt.Sprintf("p50 %.2f ms, p99 %.2f ms", r.BaselineP50Ms, r.BaselineP99Ms)},
			[2]string{"its retries", command.Count(r.BaselineRetries)})
	}
	return command.PrintFields(c.OutOrStdout(), fields...)
}

func openForLoad(ctx context.Context, f loadFlags, on target) error {
	var next atomic.Int64
	workers, ctx := errgroup.WithContext(ctx)
	for connection := range f.connections {
		workers.Go(func() error {
			for i := next.Add(1) - 1; i < int64(f.accounts); i = next.Add(1) - 1 {
				if err := on.open(ctx, connection, f.first+i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return workers.Wait()
}

// draw is one random transfer of the load.
type draw struct {
	connection       int
	number           int64
	from, to, amount int64
}

// tally counts the transfers of a load after the warm-up.
type tally struct {
	done, declined, again atomic.Int64
	times                 *Latencies
	behind                time.Duration // until the tables had everything
	overtime              atomic.Int64  // nanoseconds from the end of --duration to the first answer, if that came later
}

// duration returns how long the measurement has lasted.
func (t *tally) duration(f loadFlags) time.Duration {
	return f.duration + time.Duration(t.overtime.Load())
}

func (t *tally) perSec(f loadFlags) float64 {
	return float64(t.done.Load()) / (t.duration(f) + t.behind).Seconds()
}

// closedLoop makes transfers on all connections until the time is up. Each connection makes one
// transfer at a time. The function transfer reports whether the transfer was declined, and how
// often it was sent again.
func closedLoop(ctx context.Context, f loadFlags, transfer func(context.Context, draw) (declined bool, again int64, err error)) (*tally, error) {
	t := &tally{times: NewLatencies()}
	began := time.Now()
	from, until := began.Add(f.warmup), began.Add(f.warmup+f.duration)

	// On a slow machine, the measurement continues until it has one answer.
	over := func(now time.Time) bool { return now.After(until) && t.done.Load()+t.declined.Load() > 0 }

	workers, ctx := errgroup.WithContext(ctx)
	for i := range f.connections {
		rng := rand.New(rand.NewPCG(f.seed, uint64(i)))
		workers.Go(func() error {
			for n := int64(0); ; n++ {
				start := time.Now()
				if over(start) {
					return nil
				}
				declined, again, err := transfer(ctx, f.draw(rng, i, n))
				if err != nil {
					return err
				}
				if end := time.Now(); start.After(from) && !over(end) {
					t.overtime.Store(int64(max(0, end.Sub(until))))
					t.add(end.Sub(start), declined, again)
				}
			}
		})
	}
	if err := workers.Wait(); err != nil {
		return nil, err
	}
	if t.done.Load() == 0 {
		return nil, errors.New("no transfer was finished: use a longer --duration")
	}
	return t, nil
}

func (t *tally) add(took time.Duration, declined bool, again int64) {
	t.again.Add(again)
	if declined {
		t.declined.Add(1)
		return
	}
	t.done.Add(1)
	t.times.Add(took)
}

func (f *loadFlags) draw(rng *rand.Rand, connection int, number int64) draw {
	from := rng.IntN(f.accounts)
	to := (from + 1 + rng.IntN(f.accounts-1)) % f.accounts
	return draw{connection, number, f.first + int64(from), f.first + int64(to), 1 + rng.Int64N(100)}
}
