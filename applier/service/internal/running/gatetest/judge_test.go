package gatetest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// trial is a workload, and its results with the gate and without it.
type trial struct {
	workload
	calls         []call
	with, without outcome
}

func TestTheGateDoesNoWorseThanNoGate(t *testing.T) {
	n, _ := strconv.Atoi(os.Getenv("N"))
	for seed := range uint64(max(n, testrun.Size(100, 2000, 2000))) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			tr := trial{workload: generate(random)}
			tr.calls = tr.workload.calls(random)

			tr.with = simulate(t, &tr.workload, tr.calls, admission.Options{BytesMax: memoryMax / 2})
			if tr.Patient > 0 || !tr.overloads() {
				tr.without = simulate(t, &tr.workload, tr.calls, admission.Options{AdmitAll: true})
			} else {
				tr.without.lostPatient = true
			}

			patientAreServed := tr.judgePatientCallers(t)
			tr.judgeOverload(t, patientAreServed)
			tr.judgeStatus(t)
			tr.judgeHurried(t)
			if t.Failed() || testing.Verbose() {
				t.Logf("%+v\ncapacity %.1f, latency %.3f\nsuccesses a second with the gate: %v\nand without it: %v",
					tr.workload, tr.capacity(tr.Slowdown), tr.usualLatency(), tr.with.bySecond(), tr.without.bySecond())
			}
		})
	}
}

// allowed returns how late the gate may make something that takes so long without it.
func allowed(seconds float64) float64 { return max(1.5*seconds, seconds+1) }

// judgePatientCallers reports whether there are patient callers whom no gate serves.
func (tr *trial) judgePatientCallers(t *testing.T) bool {
	if tr.without.lostPatient {
		return false
	}

	longest := 0.0
	for i, c := range tr.calls {
		if c.patience > requestMax {
			longest = max(longest, tr.without.served[i]-c.arrives)
		}
	}
	if tr.without.bytesMax > memoryMax/2 || longest > requestMax/2 {
		return false
	}

	var patient, lost int
	var last, lastWithout float64
	for i, c := range tr.calls {
		if c.patience < requestMax {
			continue
		}
		patient++

		switch {
		case tr.with.retried[i] || math.IsInf(tr.with.served[i], 1):
			lost++
		case c.arrives < tr.To:
			last = max(last, tr.with.served[i]-tr.From)
			lastWithout = max(lastWithout, tr.without.served[i]-tr.From)
		}
	}

	if lost > 0 {
		t.Errorf("LOST the gate has lost %d of %d patient callers, who wait at most %.1f s without it", lost, patient, longest)
	}
	if last > allowed(lastWithout) {
		t.Errorf("LATE the last patient caller is served after %.1f s, and after %.1f s without the gate", last, lastWithout)
	}
	return patient > 0
}

// load returns the multiple of the capacity that callers ask for during the event, without their retries.
func (tr *trial) load() float64 { return tr.EventRate / tr.capacity(tr.Slowdown) }

func (tr *trial) lasts() bool { return tr.To-tr.From > 2*requestMax }

// overloads reports whether the callers who stay ask for over twice the capacity, for a long time.
func (tr *trial) overloads() bool { return tr.lasts() && tr.load()*(1-tr.Cancels) > 2 }

func (tr *trial) isQuick() bool {
	return tr.usualLatency()*map[string]float64{"none": 1, "narrow": 1.4, "exponential": 2.3, "two kinds": 1.5}[tr.Spread] < tr.Patience/4
}

func (tr *trial) judgeOverload(t *testing.T, patientAreServed bool) {
	if !tr.overloads() || !tr.isQuick() || tr.usualLatency() > 0.5 || !tr.Drops && tr.Cancels > 0.5 || tr.From == 0 {
		return
	}

	from, want := tr.From+5, 0.85
	switch {
	case tr.Hidden:
		from, want = tr.From+2*requestMax, 0.5
	case tr.load() > 4.1:
		want = 0.75
	}

	// A sample of a few hundred costs has another mean than all costs, so each success counts with its cost.
	var successes float64
	for i, at := range tr.with.served {
		if at >= from && at < tr.To {
			successes += tr.calls[i].cost / tr.Cost
		}
	}

	share := successes / (tr.To - from) / tr.capacity(tr.Slowdown) / (1 - tr.Cancels)
	if share < want {
		t.Errorf("GOOD at %.1f times the load, the successes are %.0f%% of the capacity, want %.0f%% (%v)", tr.load(), 100*share, 100*want, patientAreServed)
	}
}

func (tr *trial) judgeStatus(t *testing.T) {
	if tr.overloads() && !tr.with.saturated {
		t.Errorf("QUIET at %.1f times the load, the status does not say saturated", tr.load())
	}

	isLight := max(tr.load(), tr.Rate/tr.capacity(1)) < 0.8 && tr.Pause == 0
	if isLight && tr.with.saturated && tr.keepsCallers() {
		t.Errorf("LOUD at %.1f times the load, the status says saturated", tr.load())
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

// keepsCallers reports whether nine in ten callers who need their answer get it at once, if there is no gate.
func (tr *trial) keepsCallers() bool {
	var all, failed int
	for i, c := range tr.calls {
		if c.cancels {
			continue
		}
		all++
		if tr.without.retried[i] || math.IsInf(tr.without.served[i], 1) {
			failed++
		}
	}
	return !tr.without.lostPatient && tr.without.bytesMax < memoryMax/2 && 20*failed < all
}

func (tr *trial) judgeHurried(t *testing.T) {
	if tr.without.lostPatient || !tr.keepsCallers() {
		return
	}
	var with, without int
	for i, c := range tr.calls {
		if !c.cancels && c.arrives >= tr.From && c.arrives < tr.To {
			if !math.IsInf(tr.with.served[i], 1) {
				with++
			}
			if !math.IsInf(tr.without.served[i], 1) {
				without++
			}
		}
	}
	if float64(without-with) > 3*tr.EventRate && float64(with) < 0.9*float64(without) {
		t.Errorf("WORSE %d of %d", with, without)
	}
}
