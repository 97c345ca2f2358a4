package timeline

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const (
	minute = 60 * second
	hour   = 60 * minute
	epoch  = 1_800_000_000 * second
)

// world is a log and some instances. Host 0 is the log's server.
type world struct {
	now       Micros    // the true time
	errors    [3]Micros // of each host's clock
	log       []transaction
	instances [3]*Timeline
}

type transaction struct {
	at, stamp Micros
	cause     bool
	clock     *reaction.Clock
}

func (w *world) moment(host int) Moment {
	return Moment{Monotonic: w.now - epoch + Micros(host)*hour, Wall: w.now + w.errors[host]}
}

func (w *world) append(tx transaction) {
	w.now += 1000
	tx.at = w.now
	tx.stamp = w.now + w.errors[0]
	if n := len(w.log); n > 0 {
		tx.stamp = max(tx.stamp, w.log[n-1].stamp)
	}
	id := txn.ID(len(w.log))
	w.log = append(w.log, tx)
	w.now += 1000
	for host, t := range w.instances {
		switch {
		case t == nil:
		case tx.cause:
			t.Cause(id, tx.stamp, w.moment(host))
		case tx.clock != nil:
			t.Record(id, tx.stamp, tx.clock, w.moment(host))
		default:
			t.Transaction(id, tx.stamp, w.moment(host))
		}
	}
}

func (w *world) start(host int) {
	t := New(txn.ID(len(w.log)-1), w.moment(host), 5*second)
	w.instances[host] = t
	for id := len(w.log) - 1; id >= 0; id-- {
		if tx := w.log[id]; tx.clock != nil {
			t.Record(txn.ID(id), tx.stamp, tx.clock, w.moment(host))
			return
		}
	}
}

// pass lets time pass. The instances look at their clocks in each of the first seconds, and at the end.
func (w *world) pass(d Micros) {
	end := w.now + d
	for looks := 0; w.now < end; looks++ {
		w.now = min(w.now+second, end)
		if looks > 8 {
			w.now = end
		}
		for host, t := range w.instances {
			if t == nil || !t.NeedsProbe(w.moment(host), true) {
				continue
			}
			p := t.BeginProbe(w.moment(host))
			w.append(transaction{})
			if _, c := t.EndProbe(p, w.moment(host)); c != nil {
				w.append(transaction{clock: c})
			}
		}
	}
}

// lateness returns how much younger than it is a cause seems to an instance.
func (w *world) lateness(host, id int) Micros {
	t := w.instances[host]
	now := w.moment(host)
	return w.now - w.log[id].at - (t.Steady(now) - t.Committed(txn.ID(id), w.log[id].stamp, now))
}

// each calls check for each cause in each instance.
func (w *world) each(check func(host, id int)) {
	for host, t := range w.instances {
		for id, tx := range w.log {
			if t != nil && tx.cause {
				check(host, id)
			}
		}
	}
}

func newWorld() *world {
	w := &world{now: epoch}
	w.start(1)
	w.start(2)
	return w
}

// stands reports whether the log's time is ahead of the truth.
func (w *world) stands() bool { return len(w.log) > 0 && w.log[len(w.log)-1].stamp > w.now+tolerance }

// One clock is wrong at a time. With the odd seeds, that may be another host's after a correction.
func TestOneWrongClockMakesNoCauseOlder(t *testing.T) {
	for seed := range uint64(testrun.Size(1000, 4000, 40_000)) {
		random := rand.New(rand.NewPCG(seed, 1))
		w := newWorld()
		wrong := int(seed / 2 % 3)
		var story []string
		for range 40 {
			switch random.IntN(5) {
			case 0:
				if seed%2 == 1 && w.errors[wrong] == 0 {
					wrong = random.IntN(3)
				}
				w.errors[wrong] = []Micros{0, 0, minute, -minute, 2 * hour, -2 * hour, 24 * hour}[random.IntN(7)]
				w.errors[wrong] += w.errors[wrong] * Micros(wrong) / 10 // equal errors of two hosts look alike
				story = append(story, fmt.Sprintf("clock %d: %+d s", wrong, w.errors[wrong]/second))
			case 1:
				host := 1 + random.IntN(2)
				if w.errors[host] != 0 && w.stands() { // it would have no second clock
					continue
				}
				w.start(host)
				story = append(story, fmt.Sprint("start ", host))
			case 2:
				d := random.Int64N([]Micros{minute, 3 * hour}[random.IntN(2)])
				w.pass(d)
				story = append(story, fmt.Sprintf("pass %d s", d/second))
			default:
				story = append(story, fmt.Sprint("cause ", len(w.log)))
				w.append(transaction{cause: true})
				w.pass(7 * second)
			}
			w.each(func(host, id int) {
				if late := w.lateness(host, id); late < -tolerance {
					t.Fatalf("seed %d: instance %d takes cause %d for %d s older than it is: %q", seed, host, id, -late/second, story)
				}
			})
		}
	}
}

func TestCorrectedJumpMakesNoCauseYounger(t *testing.T) {
	for wrong := range 3 {
		for _, jump := range []Micros{24 * hour, minute, -minute, -24 * hour} {
			// Bit i restarts both instances, one after the other, at step i.
			for restarts := range 16 {
				t.Run(fmt.Sprintf("host=%d,jump=%d,restarts=%d", wrong, jump/second, restarts), func(t *testing.T) {
					w := newWorld()
					for step, e := range []Micros{0, jump, 0, 0} {
						w.errors[wrong] = e
						for range 3 {
							w.append(transaction{cause: true})
							w.pass(10 * minute)
						}
						for host := 1; host <= 2 && restarts>>step&1 == 1; host++ {
							w.start(host)
							w.pass(10 * second)
						}
					}
					w.each(func(host, id int) {
						require.InDelta(t, 0, w.lateness(host, id), float64(tolerance), "instance %d, cause %d", host, id)
						corrected := w.instances[host].Corrected(txn.ID(id), w.log[id].stamp, w.moment(host))
						require.InDelta(t, w.log[id].at, corrected, float64(errorMin), "instance %d, cause %d", host, id)
					})
				})
			}
		}
	}
}

func TestRightClocksLeaveAnIdleLogIdle(t *testing.T) {
	w := newWorld()
	w.append(transaction{cause: true})
	w.pass(hour)
	require.Len(t, w.log, 1)
	w.start(1)
	w.pass(hour)
	require.Len(t, w.log, 2, "one probe after a start")

	w.errors[2] = minute
	for range 24 * 60 {
		w.pass(minute)
	}
	require.Less(t, len(w.log), 100, "a day of skew")
}

func TestJumpOfBothClocksCounts(t *testing.T) {
	w := newWorld()
	w.instances[2] = nil
	w.append(transaction{cause: true})
	w.errors = [3]Micros{hour, hour}
	w.pass(second)
	require.InDelta(t, -hour, w.lateness(1, 0), float64(precision))
}

// The log's clock stands still for a day, with more causes than spans.
func TestLongStandstillIsBounded(t *testing.T) {
	w := newWorld()
	w.instances[2] = nil
	w.errors[0] = 25 * hour
	w.append(transaction{cause: true})
	w.errors[0] = 0
	for range 24 * 30 {
		w.append(transaction{cause: true})
		w.pass(2 * minute)
	}
	require.Len(t, w.instances[1].arrived, spansMax)
	w.start(2)
	w.pass(second)
	w.each(func(host, id int) {
		late := w.lateness(host, id)
		require.GreaterOrEqual(t, late, -tolerance)
		require.LessOrEqual(t, late, tolerance+(w.now-w.log[id].at)/10, "instance %d, cause %d", host, id)
	})
}

// The log's clock is right again, but its time stands still. So an instance has no second opinion.
func TestAJumpWhileTheLogStandsStillMakesNoCauseOlder(t *testing.T) {
	for _, restart := range []bool{false, true} {
		w := newWorld()
		for _, logError := range []Micros{0, 600 * hour, 0} {
			w.errors[0] = logError
			w.append(transaction{cause: true})
			w.pass(minute)
		}
		if restart {
			w.start(1)
			w.pass(minute)
		}
		w.errors[1] = 700 * hour
		w.pass(minute)
		w.append(transaction{cause: true})
		w.pass(minute)
		w.each(func(host, id int) {
			require.InDelta(t, 0, w.lateness(host, id), float64(tolerance), "restart %v, instance %d, cause %d", restart, host, id)
		})
	}
}

// After a slow delivery, a quick one looks like a small jump of the log's clock.
func TestADelayIsNoJumpOfTheLogsClock(t *testing.T) {
	at := func(now, wrong Micros) Moment { return Moment{Monotonic: now, Wall: epoch + now + wrong} }
	line := New(txn.None, at(0, 0), 5*second)
	line.Cause(0, epoch, at(second/2, 0))
	line.Transaction(1, epoch+second, at(second, 2*hour))
	require.Equal(t, second, line.Steady(at(second, 2*hour)))
}
