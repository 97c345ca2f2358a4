package transferbench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/url"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// program is one way to write the bank as a service.
type program struct {
	tables []string
	events []service.Event
	decide func(d *service.Decision, t transfer) error
	// open opens the accounts from one to before another. It is nil if the tables have them.
	open func(d *service.Decision, from, to int64) error
}

var errOverdrawn = errors.New("the account would be overdrawn")

// serviceBank has default options, unless the case says otherwise. Callers take its instances in turn.
type serviceBank struct {
	program
	instances []*service.Service
	calls     atomic.Uint64
}

// service returns an opener for a service. Its kinds and locks have names of their own, so that it can use a log with earlier runs.
func (o Options) service(c Case, write func(c Case, name string) program) opener {
	return func(ctx context.Context, address string, do func(context.Context, bank) error) error {
		name := "bench-" + rand.Text()[:8]
		b := &serviceBank{program: write(c, name)}
		return o.withLog(ctx, func(log string, schemes ...waltz.Scheme) error {
			options := service.Options{
				Name: name, Log: log, Schemes: schemes, Database: postgres.At(address), Tables: b.tables,
				MemoryMax: c.MemoryMax, Logger: slog.New(slog.DiscardHandler),
			}
			return b.run(ctx, options, max(1, o.Instances), func(ctx context.Context) error {
				if err := b.fill(ctx, c); err != nil {
					return err
				}
				return do(ctx, b)
			})
		})
	}
}

// withLog calls do with the log of the options, or with a temporary one in this process.
func (o Options) withLog(ctx context.Context, do func(address string, schemes ...waltz.Scheme) error) error {
	if o.Log != "" {
		return do(o.Log, o.Schemes...)
	}
	return bench.WithFolder(o.Dir, func(dir string) error {
		log, err := embedded.Open(ctx, embedded.Options{Dir: dir, Partitions: 1})
		if err != nil {
			return err
		}
		shared := waltz.Scheme{Name: "bench", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
			return waltz.Transport{Addresses: []string{"embedded:0"}, Dial: log.Dial}, nil
		}}
		return errors.Join(do("bench://", shared), log.Close(context.WithoutCancel(ctx)))
	})
}

// run calls do while n more instances run.
func (b *serviceBank) run(ctx context.Context, o service.Options, n int, do func(context.Context) error) error {
	if n == 0 {
		return do(ctx)
	}
	s, err := service.Open(ctx, o, b.events...)
	if err != nil {
		return err
	}
	b.instances = append(b.instances, s)
	return bench.While(ctx, s.Run, func(ctx context.Context) error { return b.run(ctx, o, n-1, do) })
}

// openedAtOnce is the number of accounts that one transaction opens.
const openedAtOnce = 200

func (b *serviceBank) fill(ctx context.Context, c Case) error {
	for from := 0; b.open != nil && from < c.Accounts; from += openedAtOnce {
		_, err := b.instances[0].Decide(ctx, "", func(d *service.Decision) error {
			return b.open(d, int64(from), int64(min(from+openedAtOnce, c.Accounts)))
		})
		if err != nil {
			return err
		}
	}
	return b.CatchUp(ctx)
}

// pay asks again if a decision has lost too many conflicts, as a caller would.
func (b *serviceBank) pay(ctx context.Context, key string, t transfer) error {
	s := b.instances[b.calls.Add(1)%uint64(len(b.instances))]
	for {
		if _, err := s.Decide(ctx, key, func(d *service.Decision) error { return b.decide(d, t) }); !errors.Is(err, txcontext.ErrAttempts) {
			return err
		}
	}
}

// CatchUp implements bank.
func (b *serviceBank) CatchUp(ctx context.Context) (err error) {
	for _, s := range b.instances {
		err = cmp.Or(err, s.CatchUp(ctx))
	}
	return err
}
