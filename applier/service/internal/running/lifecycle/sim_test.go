package lifecycle

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const partitions = 2

// world is a log's fence, with the instances of an old and a new release.
type world struct {
	t          *testing.T
	random     *rand.Rand
	records    [partitions][]fence.Entry
	processes  []*process
	rolledBack bool
	seen       State // a set
	trace      []string
}

type release struct {
	Start
	name   string
	broken bool // its checks never pass
}

// process is an instance. It remembers what it has done by itself, so that the machine is not its own judge.
type process struct {
	release
	machine *Machine
	status  Status
	known   [partitions]int // numbers of records
	running Step
	asked   uint64

	succeeded    Step // a set
	filledLately bool // nothing has failed since the last Fill
	indexesReady bool
	draining     bool
	hadEffect    bool
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), trace: []string{fmt.Sprint("seed ", seed)}}
	old := release{name: "old", Start: Start{CatchUpFirst: w.chance(2)}}

	next := release{name: "new", broken: w.chance(5)}
	next.Start = Start{Deferred: w.chance(3), Building: w.chance(3), CatchUpFirst: true}
	if w.chance(2) {
		next.Terms.Number = 1
		next.RemovesIndex = w.chance(3)
	}
	if w.chance(2) {
		next.Terms.Features = []string{"index"}
	}

	for _, r := range []release{old, old, next, next} {
		w.processes = append(w.processes, w.start(r))
	}
	return w
}

func (w *world) chance(in int) bool { return w.random.IntN(in) == 0 }

func (w *world) demand(holds bool, rule string) {
	if !holds {
		w.t.Fatalf("broken: %s\n%s", rule, strings.Join(w.trace, "\n"))
	}
}

func (w *world) start(r release) *process {
	p := &process{release: r, machine: New(r.Start), indexesReady: len(r.Terms.Features) == 0 && !r.RemovesIndex}
	w.advance(p, fmt.Sprintf("starts with %+v", r.Start))
	return p
}

func (w *world) standingIn(partition int, p *process) fence.Standing {
	h := fence.History{Entries: w.records[partition][:p.known[partition]]}
	return h.Standing(&p.Terms)
}

func (w *world) facts(p *process) Facts {
	standing := max(w.standingIn(0, p), w.standingIn(1, p))
	return Facts{Standing: standing, Records: p.known[0], IndexesReady: p.indexesReady, Draining: p.draining}
}

func (w *world) learn(p *process) {
	for n, records := range w.records {
		p.known[n] = len(records)
	}
}

// advance does what the owner does after an event, and checks the rules.
func (w *world) advance(p *process, event string) {
	p.machine.Observe(w.facts(p))
	p.machine.Ask(p.asked)
	step := p.machine.Next()
	before := p.status
	p.status = p.machine.Status()
	w.seen |= p.status.State
	w.trace = append(w.trace, fmt.Sprintf("%s %p %s; is %v; begins step %d", p.name, p, event, p.status.State, step))

	w.checkStatus(p, before)
	if step != None {
		w.checkStep(p, step)
		p.running = step
	}
}

func (w *world) checkStatus(p *process, before Status) {
	s := p.status
	admitted := w.facts(p).Standing == fence.Admitted

	w.demand((s.Reason == nil) == (s.State == Active), "each state but Active has a reason")
	w.demand(!errors.Is(s.Reason, errPrivate), "a reason quotes no error of the database")
	w.demand(s.State != Active || admitted && s.Decides && s.Reacts && !p.draining, "an active instance is admitted, decides and reacts")
	w.demand(s.State != Active || !p.Building || Qualify.in(p.succeeded), "a version with dead letters is not ready")
	w.demand(!s.Reacts || admitted, "only an admitted instance reacts")

	w.demand(s.Decides || !before.Decides, "a start is completed once")
	w.demand(!s.Decides || Check.in(p.succeeded) && p.indexesReady, "decisions follow the checks and the indexes")
	w.demand(!s.Decides || !p.CatchUpFirst || CatchUp.in(p.succeeded), "decisions follow the catch-up")

	if s.State.In(Applying) {
		w.demand(!p.Deferred || Commit.in(p.succeeded), "a deferred start checks before it applies")
		w.demand(!p.RemovesIndex || p.indexesReady, "a release that removes an index seals before it applies")
	}
	w.demand(!before.State.In(Applying) || s.State.In(Applying|Ended), "the applier runs once")
	w.demand(before.State != Draining || s.State.In(Draining|Ended), "draining is final")
}

func (w *world) checkStep(p *process, step Step) {
	standing := w.facts(p).Standing

	w.demand(p.running == None && !p.status.State.In(Ended), "steps don't overlap, and end with the instance")
	w.demand(!step.in(CatchUp|ReachAll) || p.status.State.In(Applying), "no step waits for an applier that does not run")
	w.demand(!step.in(Check|Commit|Seal|Raise|Begin) || standing != fence.Fenced, "a fenced instance has no effect")
	w.demand(step != Seal || p.filledLately, "a seal follows a current search for duplicates")

	if step == Raise || step == Seal && standing == fence.Raising || step == Commit && p.Deferred {
		w.demand(Check.in(p.succeeded), "the checks pass before the serving release is stopped")
		w.demand(!p.draining || p.hadEffect, "a draining instance begins no takeover")
	}
	if step == Raise {
		w.demand(p.indexesReady && ReachAll.in(p.succeeded), "the fence follows the indexes and all partitions")
		w.demand(!p.Building || Qualify.in(p.succeeded), "a version with dead letters fences nobody")
	}
}

var (
	errPrivate = errors.New("duplicate entry 'ann'")
	faults     = []error{errPrivate, Waiting("not yet"), Blocked{errors.New("repair it")}}
)

// finish ends the running step, with a fault if that is not nil.
func (w *world) finish(p *process, fault error) {
	step := p.running
	if step == None {
		return
	}

	err := w.carryOut(p, step, fault)
	p.running = None
	p.filledLately = err == nil && (p.filledLately || step == Fill)
	if err == nil {
		p.succeeded |= step
	}

	p.machine.Observe(w.facts(p))
	p.machine.Finish(err)
	w.advance(p, fmt.Sprintf("finishes step %d: %v", step, err))
}

func (w *world) carryOut(p *process, step Step, fault error) error {
	if step == Raise { // a fault comes after the first partition
		p.hadEffect = true
		for n := range partitions {
			w.learn(p)
			if w.standingIn(n, p) == fence.Raising && (fault == nil || n == 0) {
				w.records[n] = append(w.records[n], fence.Entry{Terms: p.Terms})
			}
		}
	}
	if fault != nil && step != Begin {
		return fault
	}

	if step.in(CatchUp|ReachAll|Fill|Raise) || step == Inspect && p.Deferred {
		w.learn(p)
	}
	switch {
	case w.facts(p).Standing == fence.Fenced && (step == Fill || step == Inspect && p.Deferred):
		return Blocked{errors.New("fenced")}
	case step == Check && p.broken:
		return Waiting("a report can't be read")
	case step == Seal:
		p.indexesReady = true
		p.hadEffect = true
	case step == Commit && p.Deferred:
		p.hadEffect = true
	}
	return nil
}

// moveFence rolls a complete takeover back, or undoes that.
func (w *world) moveFence() {
	if len(w.records[1]) == 0 {
		return
	}

	w.rolledBack = !w.rolledBack
	entry := w.records[1][0]
	if w.rolledBack {
		entry = fence.Entry{}
	}
	for n := range partitions {
		w.records[n] = append(w.records[n], entry)
	}
	w.trace = append(w.trace, fmt.Sprintf("an operator moves the fence to %+v", entry.Terms))
}

func (w *world) restart(i int, end State) {
	p := w.processes[i]
	p.machine.End(end)
	w.advance(p, "ends")
	w.finish(p, errPrivate)
	w.processes[i] = w.start(p.release)
}

func (w *world) randomEvent() {
	i := w.random.IntN(len(w.processes))
	p := w.processes[i]

	switch n := w.random.IntN(100); {
	case n < 58:
		w.finish(p, nil)
	case n < 66:
		w.finish(p, faults[w.random.IntN(len(faults))])
	case n < 76:
		p.machine.Retry()
		w.advance(p, "has paused")
	case n < 84:
		p.asked++
		w.advance(p, "is asked")
	case n < 94:
		partition := w.random.IntN(partitions)
		p.known[partition] = len(w.records[partition])
		w.advance(p, "reads the log")
	case n < 96:
		p.draining = true
		w.advance(p, "drains")
	case n < 98:
		w.restart(i, []State{Lost, Stopped}[n%2])
	default:
		w.moveFence()
	}
}

// heal lets an instance work without faults until it has answered a request. Only a fill may need a timer.
func (w *world) heal(p *process) {
	if p.status.State.In(Applying) {
		w.learn(p)
	}
	if !p.indexesReady {
		p.machine.Retry()
	}
	p.asked++
	w.advance(p, "is asked")

	for steps := 0; p.running != None; steps++ {
		w.demand(steps < 40, "an instance comes to rest")
		w.finish(p, nil)
	}
	w.demand(p.status.Answered == p.asked, "each question is answered")
}

func (w *world) checkOutcome() {
	for i, p := range w.processes {
		if p.draining {
			w.heal(p)
			w.demand(!p.hadEffect || w.facts(p).Standing != fence.Raising, "a takeover that has begun is completed")
			w.restart(i, Stopped)
		}
	}

	// The new release comes first, so that the old one sees its takeover.
	for _, p := range slices.Backward(w.processes) {
		w.heal(p)
	}

	next := w.processes[len(w.processes)-1]
	newServes := !next.broken && !w.rolledBack
	serves := map[string]bool{"new": newServes, "old": !newServes || !next.HasTerms()}
	for _, p := range w.processes {
		w.demand((p.status.State == Active) == serves[p.name], "the right release serves in the end")
		w.demand(serves[p.name] || p.broken || p.status.Fenced || p.status.Refusal != nil, "a fenced instance keeps no request waiting")
	}
}

func TestTwoReleasesThroughFaultsAndRollbacks(t *testing.T) {
	var seen State
	for seed := range uint64(testrun.Size(2000, 10_000, 50_000)) {
		w := newWorld(t, seed)
		for range w.random.IntN(400) {
			w.randomEvent()
		}

		w.checkOutcome()
		seen |= w.seen
	}

	require.Equal(t, int(Running|Ended), int(seen), "the seeds reach every state")
}
