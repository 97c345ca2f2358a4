//go:build regions

package regions

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// TestMeasure prints the figures of make regions MEASURE=1. A wrong audit fails it, but a missed target does not.
func TestMeasure(t *testing.T) {
	var r results
	r.add("", "measured", "target")
	run := func(name string, measure func(*testing.T)) {
		if session.Err() != nil {
			t.Fatal("interrupted")
		}
		t.Run(name, measure)
	}

	// An operator can't choose ZooKeeper's leader, so each series has a new cluster, and loses the leader last.
	for _, series := range []string{"ba", "acb", "ac", "ca", "a"} {
		run("lose "+series, func(t *testing.T) { r.measurePauses(t, strings.Split(series, "")) })
	}
	run("effects", r.measureEffects)
	run("commits", r.measureCommits)

	if !t.Failed() {
		r.add("acknowledged transfers lost or doubled", fmt.Sprint("0 of ", r.audited), "0")
	}
	fmt.Println(r.table.String())
}

type results struct {
	table   strings.Builder
	audited int // transfers that have passed an audit
}

func (r *results) add(what, measured, target string) {
	fmt.Fprintf(&r.table, "%-58s %-14s %s\n", what, measured, target)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

func (r *results) measurePauses(t *testing.T, losses []string) {
	w := newWorld(t, layout{trips: usualTrips, leader: losses[len(losses)-1], partitions: 4})
	b, views := w.startLedger()
	l := b.usualLoad()

	for _, site := range losses {
		leader := w.awaitZooKeeper()
		w.awaitHealth()
		l.awaitTransfers(10)

		say("Cutting off site %s.", site)
		pause := seconds(l.lose(site))
		r.add(fmt.Sprintf("pause after losing site %s, with ZooKeeper's leader in %s", site, leader), pause, "at most 5 s")

		say("The pause was %s. Bringing site %s back.", pause, site)
		w.net.heal()
	}

	l.stop()
	b.audit(views...)
	r.audited += len(b.all())
}

func (r *results) measureEffects(t *testing.T) {
	b := startBank(t)

	r.add("effects resume after losing one site's database", seconds(b.loseDatabase()), "at most 15 s")

	b.finish()
	r.audited += len(b.all())
}

// measureCommits stretches the distances, so that the machine's own time matters little.
func (r *results) measureCommits(t *testing.T) {
	const trip = 100 * time.Millisecond
	w := newWorld(t, layout{trips: roundTrips{"ab": trip, "ac": 3 * trip, "bc": 7 * trip / 2}, leader: "a", partitions: 1})
	b, views := w.startLedger()

	say("Timing one caller in each site.")
	r.add("median commit in site a, in round trips of 100 ms", fmt.Sprintf("%.2f", b.medianCommit("a").Seconds()/trip.Seconds()), "at most 1.2")
	r.add("the same in site b", fmt.Sprintf("%.2f", b.medianCommit("b").Seconds()/trip.Seconds()), "none")

	say("Paying from one account, with 8 callers in each site.")
	r.measureShares(b)

	b.audit(views...)
	r.audited += len(b.all())
}

func (b *books) medianCommit(site string) time.Duration {
	before := len(b.all())
	l := b.startLoad([]caller{{site, 1}}, []int{2}, 20*time.Millisecond)
	l.awaitTransfers(25)
	l.stop()

	times := xslices.Map(b.all()[before:], transfer.took)
	slices.Sort(times)
	return times[len(times)/2]
}

func (r *results) measureShares(b *books) {
	before := len(b.all())
	l := b.startLoad(slices.Repeat([]caller{{"a", 1}, {"b", 1}}, 8), b.partitions[0][1:], 0)
	retry.Sleep(session, 15*time.Second)
	contended := b.all()[before:] // a starved site would catch up while the load stops
	l.stop()

	commits := map[string]int{}
	for _, t := range contended {
		commits[t.site]++
	}
	for _, site := range activeSites {
		r.add("site "+site+"'s commits on one busy account, 100 ms apart", fmt.Sprintf("%d of %d", commits[site], len(contended)), "at least a quarter")
	}

	failures := 0
	for _, t := range b.all()[before:] {
		failures += t.failures
	}
	r.add("requests on that account that failed, or timed out", fmt.Sprint(failures), "0")
}
