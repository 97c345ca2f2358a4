package failover

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/failover/seatcheck"
)

// harm is what happens to an instance.
type harm string

const (
	unharmed harm = "unharmed"
	killed   harm = "killed"
	frozen   harm = "frozen"
	stopped  harm = "stopped"
)

func (h harm) begin(t *testing.T, p *program) {
	switch h {
	case killed:
		require.True(t, p.Kill(), "%s had ended by itself", p.name)
	case frozen:
		require.NoError(t, p.PauseAll(t.Context()))
	case stopped:
		stopCleanly(t, p)
	}
}

func (h harm) end(t *testing.T, p *program) {
	switch h {
	case frozen:
		require.NoError(t, p.ResumeAll())
	case killed, stopped:
		p.start(t)
		p.awaitReady(t)
	}
}

// instanceFault harms the owner or another instance, until the other two work without it.
type instanceFault struct {
	harm  harm
	owner bool
}

func (f instanceFault) String() string {
	if f.owner {
		return "owner " + string(f.harm)
	}
	return "other instance " + string(f.harm)
}

func (f instanceFault) victim(t *testing.T, d *seatsDrill) *program {
	owner := d.fleet.owner(t)
	if f.owner {
		return owner
	}
	others := d.fleet.except(owner)
	return others[d.rng.IntN(len(others))]
}

func (f instanceFault) run(t *testing.T, d *seatsDrill) {
	d.lossless(t, f.String(), func() {
		victim := f.victim(t, d)
		began := time.Now()
		f.harm.begin(t, victim)
		for _, p := range d.fleet.except(victim) {
			d.ask(t, p, "")
		}
		d.measured("pause, "+f.String(), d.buyers.longestPause(began))
		f.harm.end(t, victim)
	})
}

// deployBehindPgBouncer replaces one instance after another with one that uses a pooler.
func deployBehindPgBouncer(t *testing.T, d *seatsDrill) {
	d.pair.UsePgBouncer(t, "transaction")
	address := d.pair.URL(d.database)
	d.lossless(t, "rolling deploy", func() {
		began := time.Now()
		for _, p := range d.fleet.all {
			stopped.begin(t, p)
			p.variables = seatsVariables(address, address)
			stopped.end(t, p)
			d.ask(t, p, "")
		}
		d.measured("pause, rolling deploy", d.buyers.longestPause(began))
	})
}

// fate is what happens to the old primary in a promotion.
type fate string

const (
	dies      fate = "killed"
	diesEarly fate = "killed long before"
	diesLast  fate = "killed afterwards" // so there is no time without a database
	lives     fate = "alive"
	hangs     fate = "frozen"
)

// unnoticedMax is how long a store session outlives its storage.
const unnoticedMax = 1500 * time.Millisecond

// logPromotion promotes the standby of the database that has the log.
type logPromotion struct {
	synchronous bool
	old         fate
	across      instanceFault // begins before the promotion, and ends when the log has grown again
}

func (f logPromotion) replication() string {
	if f.synchronous {
		return "synchronous"
	}
	return "asynchronous"
}

func (f logPromotion) run(t *testing.T, d *seatsDrill) {
	if d.pair.Standby() == nil {
		d.pair.NewStandby(t)
	}
	if f.synchronous {
		d.pair.ReplicateSynchronously(t)
	}
	old := d.pair.Primary()
	var round seatcheck.Round
	name := fmt.Sprintf("promotion %d: %s, old primary %s, %s", d.counts["promotions"]+1, f.replication(), f.old, f.across)
	d.underLoad(t, name, func() { round.AbandonedAt = f.inject(t, d) })
	if !f.synchronous {
		round.Abandoned = readAbandoned(t, d, old)
	}
	round.Surviving = d.read(t, d.pair.Primary())
	resold := d.checker.Resold
	d.check(t, round)
	require.Equal(t, f.synchronous, d.checker.Resold == resold, "an asynchronous promotion must lose seats that others then get")
	d.counts["promotions"]++
	d.counts["promotions, "+f.replication()]++
	if f.across.harm != unharmed {
		d.counts["promotions, "+f.across.String()]++
	}
}

// inject returns the time from which no answer may come from the old primary.
func (f logPromotion) inject(t *testing.T, d *seatsDrill) (abandonedAt time.Time) {
	victim := f.across.victim(t, d)
	others := d.fleet.except(victim)
	d.pair.StopReplication(t)
	var lost []string
	if f.synchronous {
		d.pair.AwaitHangingCommit(t, d.database)
	} else {
		lost = d.work(t, d.fleet.all)
	}
	f.across.harm.begin(t, victim)
	abandonedAt = f.promote(t, d)
	moved := time.Now()
	require.NoError(t, d.read(t, d.pair.Primary()).CheckTable(), "wrong")
	d.work(t, others)
	d.measured("recovery, old primary "+string(f.old), time.Since(moved))
	f.across.harm.end(t, victim)
	if f.old == lives {
		d.work(t, d.fleet.all)
		abandonedAt = time.Now()
	}
	// Each instance is asked for the seat that it remembers having sold.
	for i, seat := range lost {
		d.ask(t, d.fleet.all[i], seat)
	}
	return abandonedAt
}

// promote returns when the address leads to the new primary. gone is when the old one stopped answering, if it did.
func (f logPromotion) promote(t *testing.T, d *seatsDrill) (gone time.Time) {
	old := d.pair.Primary()
	switch f.old {
	case dies, diesEarly:
		require.NoError(t, old.Kill())
	case hangs:
		require.NoError(t, old.Pause())
	}
	gone = time.Now()
	if f.old == diesEarly {
		wait(t.Context(), unnoticedMax+time.Duration(d.rng.Int64N(int64(time.Second))))
	}
	d.pair.Promote(t)
	d.pair.MoveAddress(t)
	if time.Since(gone) < unnoticedMax {
		d.counts[fmt.Sprint("promotions, faster than ", unnoticedMax)]++
	}
	if f.old == diesLast {
		require.NoError(t, old.Kill())
		gone = time.Now()
	}
	return gone
}

// readAbandoned returns the log of an old primary. Only a booking that is there counts as lost by the promotion.
func readAbandoned(t *testing.T, d *seatsDrill, old *dbtest.Server) seatcheck.Log {
	if !old.Running() {
		require.NoError(t, old.Start())
	}
	require.NoError(t, old.Resume())
	return d.read(t, old).Log
}
