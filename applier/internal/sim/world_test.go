package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/waltz"
)

const (
	accounts = 3
	logMax   = 48
	events   = 400 // of a schedule, before its faults end
	nobody   = -1

	posting waltz.Header = 1
	other   waltz.Header = 2 // has no handler
)

func keyOf(id waltz.ID) string { return strconv.Itoa(int(id)) }

func idOf(key string) waltz.ID {
	id, _ := strconv.Atoi(key)
	return waltz.ID(id)
}

// world is one schedule: the log, the servers, the instances, and what happens to them.
type world struct {
	*scheduler
	settings

	log           *memlog.Log
	end           waltz.ID
	postings      [accounts]set
	keyed         set
	everDiscarded set // on any server. A decision may or may not count these

	primary    *server
	lateCommit func()
	instances  [2]*instance
	starts     int
	frozen     int  // the instance that gets no turn, or nobody
	calm       bool // the faults have ended
}

// settings differ from seed to seed, so that each kind of fault is frequent in some schedules.
type settings struct {
	mode                   applier.Mode
	policy                 applier.Policy
	linger                 time.Duration
	memoryBytes, behindMax int
	lagMax                 int // commits that a standby may lack
	callersEach            uint64
	keyPath                keyPath
	filter                 bool // the filter of keys can become complete

	// Each happens once in so many chances.
	appends, failover, failoverInCommit, follow, operator, restart, refusal int
}

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func newWorld(seed uint64) *world {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &world{scheduler: &scheduler{random: r}, log: memlog.New("log", 1), end: waltz.None, frozen: nobody, lateCommit: func() {}}
	w.settings = settings{
		mode:   pick(r, applier.ModeRace, applier.ModeRace, applier.ModeLease),
		policy: pick(r, applier.PolicyDeadLetter, applier.PolicyQuarantineKey, applier.PolicyQuarantineKey),
		linger: pick(r, 0, time.Duration(5_000_011)), memoryBytes: pick(r, 200, 2000), behindMax: pick(r, 2, 64), lagMax: pick(r, 2, 5, 12),
		appends: pick(r, 12, 50), failover: pick(r, 40, 200), failoverInCommit: pick(r, 6, 40), follow: pick(r, 2, 15),
		operator: pick(r, 15, 100), restart: pick(r, 100, 1000), refusal: pick(r, 3, 8, 1000),
		callersEach: pick[uint64](r, 1, 1, 3), keyPath: pick(r, oneByOne, inBatches, withRows, withRows), filter: pick(r, true, false),
	}
	w.note("%+v", w.settings)
	w.primary = &server{condition: writable, history: []*state{{mark: waltz.None, refused: w.constraint()}}}
	return w
}

// run runs the schedule. It must be called in a bubble of synctest.
func (w *world) run() {
	for n := range w.instances {
		w.instances[n] = w.start(n)
		w.advance(time.Millisecond)
	}
	for n := 0; n < events && !w.failed(); n++ {
		w.disturb()
		w.step()
	}
	w.settle()
	for _, in := range w.instances {
		in.kill()
	}
}

func (w *world) step() {
	if w.release(w.frozen) {
		w.advance(2 * time.Millisecond)
	} else {
		w.advance(60 * time.Millisecond)
	}
}

func (w *world) accident(chances int) bool { return !w.calm && w.oneIn(chances) }

// disturb does what happens from outside.
func (w *world) disturb() {
	in := pick(w.random, w.instances[:]...)
	switch {
	case w.oneIn(w.appends):
		for range pick(w.random, 1, 1, 2, 3, 9) {
			w.append()
		}
	case w.oneIn(w.failover):
		w.failOver()
	case w.oneIn(w.operator):
		w.operate()
	case w.oneIn(w.restart):
		w.note("instance %d restarts", in.instance)
		in.kill()
		w.instances[in.instance] = w.start(in.instance)
		w.advance(time.Millisecond)
	case w.oneIn(50):
		w.frozen = pick(w.random, nobody, in.instance)
	case w.oneIn(10):
		w.lateCommit()
	case w.oneIn(w.follow):
		in.pools[w.random.IntN(pools)] = w.primary
	}
}

func (w *world) append() {
	if w.end == logMax {
		return
	}
	w.end++
	tx := waltz.Transaction{Header: other}
	if !w.oneIn(5) {
		account := byte(w.random.IntN(accounts))
		tx = waltz.Transaction{Header: posting, Data: []byte{account}}
		w.postings[account] |= only(w.end)
	}
	if !w.oneIn(3) {
		tx.Key = keyOf(w.end)
		w.keyed |= only(w.end)
	}
	w.log.Append(0, tx)
	w.note("transaction %d is appended, for account %v", w.end, tx.Data)
}

// failOver promotes a standby that may lack the last commits.
func (w *world) failOver() {
	old := w.primary
	old.condition = pick(w.random, dead, dead, replaced, readOnly, writable, silent)
	kept := max(1, len(old.history)-w.random.IntN(w.lagMax+1))
	w.primary = &server{number: old.number + 1, condition: writable, history: slices.Clone(old.history[:kept])}
	w.note("server %d is %s, and server %d takes over at mark %d", old.number, old.condition, w.primary.number, w.primary.now().mark)
	if w.oneIn(3) { // other transactions fail there
		s := w.primary.begin()
		s.refused = w.constraint()
		w.commit(w.primary, s)
	}
}

func (w *world) constraint() (refused set) {
	for id := range waltz.ID(logMax) {
		if w.oneIn(w.refusal) {
			refused |= only(id)
		}
	}
	return refused
}

// operate discards a dead letter, or asks for its retry, perhaps without having removed the cause.
func (w *world) operate() {
	s := w.primary.begin()
	if len(s.letters) == 0 {
		return
	}
	i := w.random.IntN(len(s.letters))
	l := &s.letters[i]
	switch {
	case l.State == driver.LetterHeld:
		return
	case w.oneIn(6):
		w.note("letter %d is discarded", l.ID)
		s.discarded |= only(l.ID)
		w.everDiscarded |= only(l.ID)
		s.letters = slices.Delete(s.letters, i, i+1)
	default:
		w.note("a retry of letter %d is asked for", l.ID)
		l.State = driver.LetterRetry
		if !w.oneIn(4) {
			s.refused &^= only(l.ID)
		}
	}
	s.epoch++
	w.commit(w.primary, s)
}

// commit adds a state to a server, and checks I7.
func (w *world) commit(on *server, s *state) {
	on.history = append(on.history, s)
	open := s.open()
	w.note("\tserver %d has mark %d, epoch %d and letters %v", on.number, s.mark, s.epoch, open)
	var want set
	for _, postings := range w.postings {
		want |= postings & upTo(s.mark)
	}
	switch want &^= open | s.discarded; {
	case s.applied != want:
		w.fail("at mark %d, the tables lack %v, and must not have %v", s.mark, want&^s.applied, s.applied&^want)
	case s.twice != 0:
		w.fail("%v were applied twice", s.twice)
	case s.keys != w.keyed&upTo(s.mark):
		w.fail("at mark %d, the keys are those of %v", s.mark, s.keys)
	case s.early != 0 && w.policy == applier.PolicyQuarantineKey:
		w.fail("%v have overtaken an earlier transaction of their account", s.early)
	}
}

// settle ends the faults. Without a restart, the view must then become complete, and each instance
// must decide on every account. No caller may be left waiting.
func (w *world) settle() {
	w.note("the faults end")
	w.calm = true
	w.frozen = nobody
	for _, in := range w.instances {
		in.pools = [pools]*server{w.primary, w.primary, w.primary}
	}
	began := time.Now()
	var repaired time.Time
	for !w.failed() && !w.complete() {
		if time.Since(repaired) > time.Second {
			repaired = time.Now()
			w.repair()
		}
		if time.Since(began) > 15*time.Second {
			s := w.primary.now()
			w.fail("stuck at mark %d of %d, with letters %v; decisions: %v and %v", s.mark, w.end, s.open(), w.instances[0].decided, w.instances[1].decided)
		}
		w.step()
	}
}

// repair drops the constraint, and does what waltz dead retry does.
func (w *world) repair() {
	s := w.primary.begin()
	s.refused = 0
	for i := range s.letters {
		if s.letters[i].State != driver.LetterHeld {
			s.letters[i].State = driver.LetterRetry
			s.epoch = w.primary.now().epoch + 1
		}
	}
	w.commit(w.primary, s)
}

func (w *world) complete() bool {
	waits := func(c *caller) bool { return !c.served }
	undecided := func(in *instance) bool {
		return slices.Contains(in.decided[:], false) || slices.ContainsFunc(in.callers, waits)
	}
	s := w.primary.now()
	return s.mark == w.end && len(s.letters) == 0 && !slices.ContainsFunc(w.instances[:], undecided)
}
