package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/failover/seatcheck"
)

// seatsDrill is a fleet of examples/seats with its log and its table in one database of a pair.
type seatsDrill struct {
	pair     *dbtest.Pair
	database string
	fleet    *seatsFleet
	rng      *rand.Rand
	buyers   buyers
	checker  seatcheck.Checker

	counts map[string]int             // of faults
	times  map[string][]time.Duration // only reported, because they depend on the machine
}

func newSeatsDrill(t *testing.T, seed uint64) *seatsDrill {
	d := &seatsDrill{
		pair: dbtest.PostgreSQLPair(t), rng: rand.New(rand.NewPCG(seed, 0)),
		counts: map[string]int{}, times: map[string][]time.Duration{},
	}
	d.database = d.pair.CreateDatabase(t)
	d.fleet = startSeats(t, d.pair.URL(d.database))
	return d
}

// primary returns the database on the present primary, without the address that moves.
func (d *seatsDrill) primary() string { return d.pair.Primary().URL(d.database) }

// underLoad runs a fault while the buyers book. Before and after it, every instance must work.
func (d *seatsDrill) underLoad(t *testing.T, name string, fault func()) {
	t.Helper()
	t.Logf("%s %s", time.Now().Format("15:04:05.000"), name)
	stop := d.buyers.start(t.Context(), d.rng.Uint64(), d.fleet.all)
	defer stop()
	d.work(t, d.fleet.all)
	fault()
	d.work(t, d.fleet.all)
}

// work returns when each of the instances has sold a new seat, and the primary's table has those seats.
func (d *seatsDrill) work(t *testing.T, instances []*program) (seats []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), continueMax)
	defer cancel()
	seats = make([]string, len(instances))
	var selling errgroup.Group
	for i, p := range instances {
		var sold []string // an old primary may have got some of them
		sell := func(ctx context.Context) (err error) {
			c := d.buyers.send(ctx, p, d.buyers.newBooking(""))
			if c.Outcome != seatcheck.Acknowledged {
				return errors.New(c.Answer)
			}
			sold = append(sold, c.Seat)
			if seats[i], err = seatcheck.FindSeat(ctx, d.primary(), sold); err != nil {
				return fmt.Errorf("look for the seats that %s has sold: %w", p.name, err)
			}
			return nil
		}
		selling.Go(func() error { return until(ctx, p.Alive, sell) })
	}
	require.NoError(t, selling.Wait(), "stuck")
	return seats
}

// ask lets new customers ask an instance for a seat, until one of them gets it or is refused.
func (d *seatsDrill) ask(t *testing.T, p *program, seat string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), continueMax)
	defer cancel()
	require.NoError(t, until(ctx, p.Alive, func(ctx context.Context) error {
		if c := d.buyers.send(ctx, p, d.buyers.newBooking(seat)); c.Outcome == seatcheck.Unknown {
			return errors.New(c.Answer)
		}
		return nil
	}), "stuck")
}

func (d *seatsDrill) read(t *testing.T, server *dbtest.Server) seatcheck.State {
	t.Helper()
	state, err := seatcheck.Read(t.Context(), server.URL(d.database))
	require.NoError(t, err)
	return state
}

// check judges the calls since the last check. The buyers must have stopped.
func (d *seatsDrill) check(t *testing.T, round seatcheck.Round) {
	t.Helper()
	round.Calls = d.buyers.takeCalls()
	require.NoError(t, d.checker.Check(round), "wrong")
}

// lossless runs and checks a fault that may lose nothing.
func (d *seatsDrill) lossless(t *testing.T, name string, fault func()) {
	t.Helper()
	d.underLoad(t, name, fault)
	d.check(t, seatcheck.Round{Surviving: d.read(t, d.pair.Primary())})
	d.counts[name]++
}

func (d *seatsDrill) measured(name string, took time.Duration) {
	d.times[name] = append(d.times[name], took)
}

func (d *seatsDrill) report(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(d.counts)) {
		t.Logf("%s: %d", name, d.counts[name])
	}
	c := d.checker.Counts
	t.Logf("calls: %d acknowledged, %d refused, %d without an outcome", c.Acknowledged, c.Refused, c.Unknown)
	t.Logf("seats: %d sold; asynchronous promotions lost %d bookings, and others got %d of those seats", c.Sold, c.Lost, c.Resold)
	for _, name := range slices.Sorted(maps.Keys(d.times)) {
		times := slices.Sorted(slices.Values(d.times[name]))
		t.Logf("%s: median %.2f s, longest %.2f s, of %d", name, times[len(times)/2].Seconds(), slices.Max(times).Seconds(), len(times))
	}
}
