package monitor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// viewMark is the high-water mark of the attempts of chained.
const viewMark = 5

func chained(m *Monitor, name string, bases ...*Attempt) *Attempt {
	a := attempt(name)
	a.Chain = &Chain{HighWaterMark: viewMark}
	for _, base := range bases {
		a.RestOn(base)
	}
	m.Add(a)
	return a
}

// sentChain returns a lane that has sent a, b and c. Each rests on the one before it.
func sentChain(t *testing.T) (m *Monitor, l *Lane, all []*Attempt) {
	m, l = newMonitor(Limits{roomy, roomy})
	for name := range strings.FieldsSeq("a b c") {
		all = append(all, chained(m, name, all[max(0, len(all)-1):]...))
	}
	sends(t, l, "a b c")
	return m, l, all
}

func sends(t *testing.T, l *Lane, want string) {
	t.Helper()
	_, group := l.Next(roomy)
	require.Equal(t, want, names(group))
}

func refuses(t *testing.T, l *Lane, o Outcome, seqs ...uint64) {
	t.Helper()
	for _, seq := range seqs {
		_, err := l.Refused(seq, o)
		require.NoError(t, err)
	}
}

func TestChainSharesTheRefusalOfItsHead(t *testing.T) {
	for head, want := range map[Outcome]Outcome{
		{Reason: LockConflict, ID: 9}: {Reason: LockConflict, ID: 9},
		{Reason: TooLarge}:            {Reason: Stale, ID: viewMark},
	} {
		m, l, all := sentChain(t)
		refuses(t, l, Outcome{Reason: TooEarly}, 2)
		refuses(t, l, head, 0)
		refuses(t, l, Outcome{Reason: TooEarly}, 1)
		require.Equal(t, "a b c", names(m.TakeDone()))
		require.Equal(t, []Outcome{head, want, want}, []Outcome{all[0].Outcome, all[1].Outcome, all[2].Outcome})
		require.Equal(t, want, chained(m, "d", all[2]).Outcome)
	}
}

func TestChainIsSentAgainBehindItsHead(t *testing.T) {
	m, l, all := sentChain(t)
	refuses(t, l, Outcome{Reason: NotOpen}, 0)
	refuses(t, l, Outcome{Reason: TooEarly}, 1, 2)
	chained(m, "d", all[2])
	sends(t, l, "")
	m.Release()
	sends(t, l, "a b c d")
	require.False(t, all[1].Unsure)
}

func TestFollowerCarriesItsBaseOn(t *testing.T) {
	m, l, all := sentChain(t)
	m.Abandon(all[0])
	m.Abandon(all[1])
	l.Break()
	require.Equal(t, "waiting waiting waiting", states(all))
	m.Abandon(all[2])
	require.Equal(t, "dropped dropped dropped", states(all))
	m.Adopt(all[2])
	l.Open()
	sends(t, l, "a b c")
}

func TestWithdrawnBaseRefusesItsFollowers(t *testing.T) {
	m, _ := newMonitor(Limits{roomy, roomy})
	a := chained(m, "a")
	b := chained(m, "b", a)
	require.Equal(t, Dropped, m.Abandon(a))
	require.Equal(t, "b", names(m.TakeDone()))
	require.Equal(t, Outcome{Reason: Stale, ID: viewMark}, b.Outcome)
	require.Equal(t, Answered, m.Adopt(a), "it stays out")
}

// chainWorld is a monitor with a server that answers in any order.
type chainWorld struct {
	m       *Monitor
	l       *Lane
	all     []*Attempt
	bases   map[*Attempt][]*Attempt
	gone    map[*Attempt]bool // its caller has given up
	wire    map[uint64]*Attempt
	log     map[*Attempt]txn.ID
	refused map[*Attempt]bool
}

func (w *chainWorld) send(t *rapid.T) {
	first, group := w.l.Next(roomy)
	for i, a := range group {
		w.wire[first+uint64(i)] = a
		for _, base := range w.bases[a] {
			_, committed := w.log[base]
			require.True(t, committed || !a.BasesCommitted(), "the server would commit %s without its base", a.Shell)
		}
	}
}

// serve returns the answer of a server to an attempt.
func (w *chainWorld) serve(a *Attempt, conflict bool) Outcome {
	if id, ok := w.log[a]; ok {
		return Outcome{ID: id}
	}
	for _, base := range w.bases[a] {
		if _, ok := w.log[base]; !ok {
			return Outcome{Reason: TooEarly}
		}
	}
	if w.refused[a] = w.refused[a] || conflict; w.refused[a] {
		return Outcome{Reason: LockConflict}
	}
	w.log[a] = txn.ID(len(w.log))
	return Outcome{ID: w.log[a]}
}

func (w *chainWorld) answer(t *rapid.T, seq uint64, o Outcome) {
	delete(w.wire, seq)
	if o.Reason == Accepted {
		require.NoError(t, w.l.Committed(seq, 1, 0, o.ID))
		return
	}
	_, err := w.l.Refused(seq, o)
	require.NoError(t, err)
}

func (w *chainWorld) step(t *rapid.T) {
	var a *Attempt
	if len(w.all) > 0 {
		a = w.all[len(w.all)-1-rapid.IntRange(0, len(w.all)-1).Draw(t, "attempt")]
	}
	switch op := rapid.IntRange(0, 13).Draw(t, "op"); {
	case op < 3 || a == nil:
		var bases []*Attempt
		if a != nil {
			bases = []*Attempt{a, w.all[len(w.all)-1]}[:op%3]
		}
		a = chained(w.m, fmt.Sprint(len(w.all)), bases...)
		w.all, w.bases[a] = append(w.all, a), bases
	case op < 5:
		w.send(t)
	case op < 9 && len(w.wire) > 0:
		seq := rapid.SampledFrom(slices.Sorted(maps.Keys(w.wire))).Draw(t, "seq")
		o := Outcome{Reason: rapid.SampledFrom([]Reason{Accepted, Accepted, Unavailable, LockConflict, NotOpen, Corrupt}).Draw(t, "reason")}
		if o.Reason == Unavailable {
			w.serve(w.wire[seq], false)
		} else if o.Reason <= LockConflict {
			o = w.serve(w.wire[seq], o.Reason == LockConflict)
		}
		w.answer(t, seq, o)
	case op == 9:
		w.l.Break()
		w.l.Open()
		clear(w.wire)
	case op == 11:
		w.m.Release()
	case op == 12:
		w.m.Abandon(a)
		w.gone[a] = true
	case op == 13 && w.gone[a]:
		w.m.Adopt(a)
		w.gone[a] = false
	}
}

// Whatever happens, everybody who waits gets a true answer, and nothing stays behind.
func TestChainsEndTruthfully(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := chainWorld{
			bases: map[*Attempt][]*Attempt{}, gone: map[*Attempt]bool{}, wire: map[uint64]*Attempt{},
			log: map[*Attempt]txn.ID{}, refused: map[*Attempt]bool{},
		}
		w.m, w.l = newMonitor(Limits{rapid.IntRange(1, 12).Draw(t, "limit"), roomy})
		for range 100 {
			w.step(t)
		}
		for range 2 * len(w.all) {
			w.m.Release()
			w.send(t)
			for _, seq := range slices.Sorted(maps.Keys(w.wire)) {
				w.answer(t, seq, w.serve(w.wire[seq], false))
			}
		}
		attempts, bytes := w.m.Unanswered()
		require.Zero(t, attempts+bytes+w.m.Held(), states(w.all))
		for _, a := range w.all {
			require.True(t, a.State == Answered || w.gone[a], a.Shell)
			require.Empty(t, a.Chain.followers)
			if _, committed := w.log[a]; a.State == Answered && !a.Undecided() || a.Chain.withdrawn {
				require.Equal(t, committed, a.State == Answered && a.Outcome.Reason == Accepted, a.Shell)
				require.Empty(t, a.Chain.bases)
			}
		}
	})
}
