package gatetest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// trial is a workload, and its results with the gate and without it.
type trial struct {
	workload
	calls         []call
	with, without outcome
	missed        []string // the bounds that the gate has missed
}

func TestTheGateDoesNoWorseThanNoGate(t *testing.T) {
	// The first seeds, and those that show the planted bugs, must meet every bound. They are the short form.
	telling := []uint64{31, 129, 163}

	// The gate decides by samples, and misses a bound for a few workloads. Each miss is logged, and their share is bounded.
	seeds := seedsFrom(0, 200)
	missesMax := 1

	// The rules were fitted to the first seeds, so only fresh ones show the real share, which was 1.2%. Their bound is
	// twice that, so that chance alone does not fail a run. With the race detector of make check, they would take too long.
	if testrun.Soak() {
		fresh := seedsFrom(firstFreshSeed(t), 2000)
		seeds = append(seeds, fresh...)
		missesMax += len(fresh) * 24 / 1000
	}

	var misses atomic.Int64
	t.Cleanup(func() {
		assert.LessOrEqual(t, misses.Load(), int64(missesMax), "the workloads for which the gate has missed a bound")
	})

	for _, seed := range seeds {
		required := seed < 20 || slices.Contains(telling, seed)
		if testrun.Short() && !required {
			continue
		}

		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			if !required || testrun.Short() { // in the long form, the required seeds come first, so that -failfast ends early
				t.Parallel()
			}

			random := rand.New(rand.NewPCG(seed, 0))
			tr := trial{workload: generate(random)}
			tr.calls = tr.workload.calls(random)

			tr.with = simulate(t, &tr.workload, tr.calls, admission.Options{BytesMax: memoryMax})
			tr.without = simulate(t, &tr.workload, tr.calls, admission.Options{AdmitAll: true})

			tr.judgePatientCallers()
			tr.judgeHurriedCallers()
			tr.judgeOverload()
			tr.judgeStatus()
			if len(tr.missed) == 0 {
				return
			}

			misses.Add(1)
			t.Logf("%s\n%+v\ncapacity %.1f, latency %.3f\nsuccesses a second with the gate: %v\nand without it: %v",
				strings.Join(tr.missed, "\n"), tr.workload, tr.capacity(tr.Slowdown), tr.usualLatency(), tr.with.bySecond(), tr.without.bySecond())
			if required {
				t.Fail()
			}
		})
	}
}

func seedsFrom(first, count uint64) (seeds []uint64) {
	for n := range count {
		seeds = append(seeds, first+n)
	}
	return seeds
}

// firstFreshSeed returns a random seed, or the value of WALTZ_SEED.
func firstFreshSeed(t *testing.T) uint64 {
	seed := 10_000 + rand.Uint64N(1<<40)
	if text := os.Getenv("WALTZ_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		require.NoError(t, err)
	}

	t.Logf("to repeat these workloads, set WALTZ_SEED=%d", seed)
	return seed
}

func (tr *trial) miss(format string, args ...any) {
	tr.missed = append(tr.missed, fmt.Sprintf(format, args...))
}

// atOnce reports whether a call was answered at its first attempt.
func (o *outcome) atOnce(call int) bool { return !o.retried[call] && !math.IsInf(o.served[call], 1) }

func (o *outcome) servesPatientCallers() bool { return !o.lostPatient && o.bytesMax <= memoryMax }

// judgePatientCallers demands that the gate serves them all if no gate does, and not much later.
func (tr *trial) judgePatientCallers() {
	if !tr.without.servesPatientCallers() {
		return
	}

	var patient, lost int
	var longest, last, lastWithout float64
	for i, c := range tr.calls {
		if c.patience < requestMax {
			continue
		}
		patient++
		longest = max(longest, tr.without.served[i]-c.arrives)

		switch {
		case !tr.with.atOnce(i):
			lost++
		case c.arrives < tr.To:
			last = max(last, tr.with.served[i]-tr.From)
			lastWithout = max(lastWithout, tr.without.served[i]-tr.From)
		}
	}

	// The gate may make a request later, so one that needs most of its time without the gate can miss it.
	if longest > requestMax/2 {
		return
	}
	if lost > 0 {
		tr.miss("LOST: the gate has lost %d of %d patient callers, who wait at most %.1f s without it", lost, patient, longest)
	}
	if last > max(1.5*lastWithout, lastWithout+1) {
		tr.miss("LATE: the last patient caller is served after %.1f s, and after %.1f s without the gate", last, lastWithout)
	}
}

// needsNoGate reports whether nearly all callers who need their answer get it at once, if there is no gate.
func (tr *trial) needsNoGate() bool {
	var all, failed int
	for i, c := range tr.calls {
		if c.cancels {
			continue
		}
		all++
		if !tr.without.atOnce(i) {
			failed++
		}
	}
	return tr.without.servesPatientCallers() && 20*failed < all
}

// judgeHurriedCallers demands that a needless limit costs callers with a short timeout no more than its trial.
func (tr *trial) judgeHurriedCallers() {
	if !tr.needsNoGate() {
		return
	}

	var with, without float64
	for i, c := range tr.calls {
		if c.cancels || c.arrives < tr.From || c.arrives >= tr.To {
			continue
		}
		if !math.IsInf(tr.with.served[i], 1) {
			with++
		}
		if !math.IsInf(tr.without.served[i], 1) {
			without++
		}
	}

	const trialMax = 3 // seconds
	if without-with > max(trialMax*tr.EventRate, without/10) {
		tr.miss("WORSE: %.0f callers are served, and %.0f without the gate", with, without)
	}
}

// load returns the multiple of the capacity that callers ask for during the event, without their retries.
func (tr *trial) load() float64 { return tr.EventRate / tr.capacity(tr.Slowdown) }

// overloads reports whether the callers who stay ask for over twice the capacity, for a long time.
func (tr *trial) overloads() bool {
	return tr.To-tr.From > 2*requestMax && tr.load()*(1-tr.Cancels) > 2
}

// isQuick reports whether nine in ten requests take less than a quarter of the callers' patience, without a backlog.
func (tr *trial) isQuick() bool {
	percentile := map[string]float64{"none": 1, "narrow": 1.4, "exponential": 2.3, "two kinds": 1.5}
	return tr.usualLatency()*percentile[tr.Spread] < tr.Patience/4
}

// hasHarmlessTwin reports whether an overload looks like a workload that a limit would hurt. The gate then serves.
func (tr *trial) hasHarmlessTwin() bool {
	// Many slow workers answer like a server that only waits, until a limit has grown beyond their number. If that takes
	// over half a second for each step, the burst of the twin is late before the difference shows.
	slow := tr.usualLatency() > 0.5

	// A lane without a history can't tell a backlog from cold caches, whose callers may have no time for a trial.
	cold := tr.From == 0

	// Callers who cancel give their places back while their work continues. So even the lowest limit leaves a backlog,
	// and the latency stays high, as that of a type-ahead search which has become slower.
	hiddenBacklog := !tr.Drops && tr.Cancels > 0.5

	return slow || cold || hiddenBacklog
}

// judgeOverload demands most of the capacity.
func (tr *trial) judgeOverload() {
	if !tr.overloads() || !tr.isQuick() || tr.hasHarmlessTwin() {
		return
	}

	from, want := tr.From+5, 0.85
	switch {
	case tr.Hidden:
		from, want = tr.From+2*requestMax, 0.5
	case math.Abs(tr.load()-4) > 0.1:
		want = 0.75
	}

	// A sample of a few hundred costs has another mean than all costs, so each success counts with its cost.
	var successes float64
	for i, at := range tr.with.served {
		if at >= from && at < tr.To {
			successes += tr.calls[i].cost / tr.Cost
		}
	}

	// No gate knows who will cancel, so those callers take their part of the capacity.
	share := successes / (tr.To - from) / (tr.capacity(tr.Slowdown) * (1 - tr.Cancels))
	if share < want {
		tr.miss("WASTE: at %.1f times the load, the successes are %.0f%% of the capacity, want %.0f%%", tr.load(), 100*share, 100*want)
	}
}

// judgeStatus also allows the warning for a route that is too slow for its callers at any load.
func (tr *trial) judgeStatus() {
	if tr.overloads() && !tr.with.saturated {
		tr.miss("QUIET: at %.1f times the load, the status does not say saturated", tr.load())
	}

	isLight := max(tr.load(), tr.Rate/tr.capacity(1)) < 0.8 && tr.Pause == 0
	if isLight && tr.with.saturated && tr.needsNoGate() {
		tr.miss("LOUD: at %.1f times the load, the status says saturated", tr.load())
	}
}

func (o *outcome) bySecond() []int {
	var counts []int
	for _, at := range o.served {
		if math.IsInf(at, 1) {
			continue
		}
		for len(counts) <= int(at) {
			counts = append(counts, 0)
		}
		counts[int(at)]++
	}
	return counts
}
