// Package load measures transfers through "ledger serve", and for comparison in plain SQL.
package load

import (
	"context"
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
	urls                  []string
	connections, accounts int
	first                 int64
	duration, warmup      time.Duration
	seed                  uint64
	baseline              string
}

// loadDeposit is the first deposit of each account. It is large enough for the whole load.
const loadDeposit = 100_000_000

// Command returns "ledger load".
func Command() *cobra.Command {
	var f loadFlags
	c := &cobra.Command{
		Use:   "load",
		Short: "Measure transfers",
		Long: `Open accounts, and make transfers between random ones over many connections. The rate
includes the time until the tables show every transfer.

After status 503, a transfer is sent again with the same key. Without an answer, it goes to
the next instance of --url, and counts as a failure, which makes the exit code 1.`,
		Example: "  ledger load --url http://127.0.0.1:8080,http://127.0.0.1:8081 --accounts 100",
		Args:    command.Arguments(0),
		RunE: func(c *cobra.Command, _ []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return measure(c, f)
		},
	}
	c.Flags().StringSliceVar(&f.urls, "url", nil, "http://host:port of ledger serve; several, with commas between them, share the load")
	c.Flags().IntVar(&f.connections, "connections", 64, "number of connections")
	c.Flags().IntVar(&f.accounts, "accounts", 10_000, "number of accounts")
	c.Flags().Int64Var(&f.first, "first-account", 1_000_001, "number of the first account; the others follow it")
	c.Flags().DurationVar(&f.duration, "duration", 10*time.Second, "how long to measure")
	c.Flags().DurationVar(&f.warmup, "warmup", 2*time.Second, "how long to run before the measurement")
	c.Flags().Uint64Var(&f.seed, "seed", 1, "seed of the random accounts and amounts")
	c.Flags().StringVar(&f.baseline, "baseline", "", "also measure SERIALIZABLE transfers in plain SQL, at postgres://user:password@host:port/database")
	command.OutputFlag(c, "table", "json")
	return c
}

func (f *loadFlags) check() error {
	for _, s := range f.urls {
		if u, err := url.Parse(s); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			return command.Usagef("--url: want http://host:port")
		}
	}
	if len(f.urls) == 0 || f.connections < 1 || f.connections > 10_000 || f.accounts < 2 || f.first < 1 || f.duration <= 0 || f.warmup < 0 {
		return command.Usagef("want --url, 1 to 10,000 connections, at least 2 accounts with numbers above 0, and a duration above 0")
	}
	return nil
}

func measure(c *cobra.Command, f loadFlags) error {
	ctx, g := c.Context(), newGateway(f)
	defer g.client.CloseIdleConnections()
	if err := g.openAll(ctx, f); err != nil {
		return err
	}
	t, err := closedLoop(ctx, f, g.transfer, g.applied)
	if err != nil {
		return err
	}

	failures := g.silent.Load()
	result := map[string]any{"connections": f.connections, "accounts": f.accounts, "unavailable": t.again.Load(), "failures": failures}
	lines := []string{"ledger\t" + t.describe(result, ""), "failures\t" + command.Count(failures)}
	if f.baseline != "" {
		baseline, err := measureBaseline(ctx, f)
		if err != nil {
			return fmt.Errorf("--baseline: %w", err)
		}
		result["baseline_retries"] = baseline.again.Load()
		lines = append(lines, "plain SQL\t"+baseline.describe(result, "baseline_"))
	}
	if err := command.Print(c, result, lines...); err != nil || failures == 0 {
		return err
	}
	return fmt.Errorf("%d requests got no answer, and were sent to another instance", failures)
}

// draw is one random transfer.
type draw struct {
	connection               int
	number, from, to, amount int64
}

// tally counts the transfers after the warm-up.
type tally struct {
	done, declined, again atomic.Int64
	times                 *command.Latencies
	seconds               float64
}

// describe adds the figures to a result, and returns them as a text.
func (t *tally) describe(result map[string]any, prefix string) string {
	rate, p50, p99 := float64(t.done.Load())/t.seconds, t.times.Ms(50), t.times.Ms(99)
	result[prefix+"transfers"], result[prefix+"declined"], result[prefix+"seconds"] = t.done.Load(), t.declined.Load(), t.seconds
	result[prefix+"transfers_per_sec"], result[prefix+"p50_ms"], result[prefix+"p99_ms"] = rate, p50, p99
	return fmt.Sprintf("%s transfers/s, p50 %.2f ms, p99 %.2f ms, %d declined", command.Count(rate), p50, p99, t.declined.Load())
}

// transferFunc reports whether a transfer was declined, and how often it was sent again.
type transferFunc func(context.Context, draw) (declined bool, again int64, err error)

// closedLoop makes one transfer at a time on each connection until the time is up, and then calls finish.
// On a slow machine, it continues until it has measured one.
func closedLoop(ctx context.Context, f loadFlags, transfer transferFunc, finish func(context.Context) error) (*tally, error) {
	t := &tally{times: command.NewLatencies()}
	from := time.Now().Add(f.warmup)
	connections, running := errgroup.WithContext(ctx)
	for i := range f.connections {
		random := rand.New(rand.NewPCG(f.seed, uint64(i)))
		connections.Go(func() error {
			for n := int64(0); time.Since(from) < f.duration || t.done.Load()+t.declined.Load() == 0; n++ {
				payer := random.IntN(f.accounts)
				payee := (payer + 1 + random.IntN(f.accounts-1)) % f.accounts
				began := time.Now()
				declined, again, err := transfer(running, draw{i, n, f.first + int64(payer), f.first + int64(payee), 1 + random.Int64N(100)})
				if err != nil {
					return err
				}
				if began.After(from) {
					t.add(time.Since(began), declined, again)
				}
			}
			return nil
		})
	}
	err := connections.Wait()
	if err == nil {
		err = finish(ctx)
	}
	t.seconds = time.Since(from).Seconds()
	return t, err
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
