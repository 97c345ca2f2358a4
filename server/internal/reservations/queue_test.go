package reservations

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
)

func read(h txn.LockHash) txn.Lock     { return txn.Lock{Hash: h, Mode: txn.LockRead} }
func write(h txn.LockHash) txn.Lock    { return txn.Lock{Hash: h, Mode: txn.LockWrite} }
func appended(h txn.LockHash) txn.Lock { return txn.Lock{Hash: h, Mode: txn.LockAppend} }

// script is a queue that records what it calls.
type script struct {
	*Queue
	said []string
}

func newScript() *script { return &script{Queue: NewQueue(2)} }

func (s *script) say(words ...any) { s.said = append(s.said, fmt.Sprint(words...)) }

func (s *script) reserve(by txn.Contender, locks ...txn.Lock) *Reservation {
	r := New(by, locks, func(contended bool) { s.say("grant ", by, contended) }, func() { s.say("end ", by) })
	s.Add(r)
	return r
}

func (s *script) send(by txn.Contender, locks ...txn.Lock) {
	a := &Attempt{By: by, Locks: locks, Bytes: 1}
	a.Continue = func() { s.say("take ", by) }
	a.Refuse = func() { s.say("refuse ", by) }
	if !s.Excludes(by, locks) || !s.Hold(a) {
		a.Continue()
	}
}

func (s *script) want(t *testing.T, said ...string) {
	t.Helper()
	s.Advance()
	require.Equal(t, said, s.said)
	s.said = nil
}

func TestOnlyRivalsAreHeld(t *testing.T) {
	s := newScript()
	r := s.reserve(1, read(1), appended(2))
	s.want(t, "grant 1 false")
	s.send(0, write(1))
	s.send(1, write(1))
	s.send(2, read(1), write(2))
	s.send(3, appended(1))
	s.send(4, write(1))
	s.send(5, write(1)) // there is no room for it
	s.want(t, "take 0", "take 1", "take 2", "take 5")
	s.Remove(r)
	s.want(t, "take 3", "take 4")
}

func TestNoRequestOvertakesAnother(t *testing.T) {
	s := newScript()
	first := s.reserve(1, read(1))
	s.want(t, "grant 1 false")
	whole := s.reserve(4)
	s.reserve(5, read(9))
	s.want(t)
	s.Remove(first)
	s.want(t, "grant 4 true")
	s.Remove(whole)
	s.want(t, "grant 5 true")
}

func TestAnAttemptPassesTheRequests(t *testing.T) {
	s := newScript()
	first := s.reserve(1)
	s.reserve(1)
	s.want(t, "grant 1 false")
	s.send(2, write(1))
	s.Remove(first)
	s.want(t, "take 2", "grant 1 false")
}

// Reservations of two locks take turns, so that one of them is always granted.
func TestAnAttemptWaitsForTwoReservationsAtMost(t *testing.T) {
	s := newScript()
	first := s.reserve(1, read(1))
	s.want(t, "grant 1 false")
	s.send(2, write(1), write(2))
	second := s.reserve(3, read(2))
	s.want(t, "grant 3 false")
	s.Remove(first)
	s.reserve(4, read(1))
	s.want(t)
	s.Remove(second)
	s.want(t, "take 2", "grant 4 false")
}

func TestContendersNeverWaitForEachOther(t *testing.T) {
	s := newScript()
	s.reserve(1, read(1))
	s.reserve(2, read(2))
	s.want(t, "grant 1 false", "grant 2 false")
	s.send(1, write(2))
	s.send(2, write(1))
	s.want(t, "end 1", "take 2")
	s.reserve(3)
	s.Clear()
	s.want(t, "end 2", "end 3", "refuse 1")
}

// While a reservation lasts, no attempt of a rival marks what it checks. When all are removed,
// everything has continued.
func TestRandomContenders(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		q := NewQueue(1 << 20)
		type grant struct {
			*Reservation
			locks []txn.Lock
		}
		var granted []*grant
		open := 0
		drop := func(g *grant) { granted = slices.DeleteFunc(granted, func(other *grant) bool { return other == g }) }
		release := func() {
			g := granted[rnd.IntN(len(granted))]
			drop(g)
			q.Remove(g.Reservation)
		}
		for range 50 {
			by := txn.Contender(1 + rnd.IntN(4))
			locks := make([]txn.Lock, rnd.IntN(4))
			for i := range locks {
				locks[i] = txn.Lock{Hash: txn.LockHash(rnd.IntN(5)), Mode: txn.LockMode(1 + rnd.IntN(3))}
			}
			take := func() {
				open--
				for _, g := range granted {
					require.False(t, g.by != by && makesConflict(locks, g.locks), "seed %d", seed)
				}
			}
			switch n := rnd.IntN(3); {
			case n == 0 && len(granted) > 0:
				release()
			case n == 1:
				open++
				g := &grant{locks: locks}
				begin := func(bool) {
					take()
					granted = append(granted, g)
				}
				g.Reservation = New(by, locks, begin, func() { drop(g) })
				q.Add(g.Reservation)
			default:
				open++
				if !q.Excludes(by, locks) || !q.Hold(&Attempt{By: by, Locks: locks, Bytes: 1, Continue: take}) {
					take()
				}
			}
			q.Advance()
		}
		for len(granted) > 0 {
			release()
			q.Advance()
		}
		require.Zero(t, open, "seed %d", seed)
		require.Zero(t, q.bytes)
	}
}

func makesConflict(taken, reserved []txn.Lock) bool {
	return slices.ContainsFunc(taken, func(a txn.Lock) bool {
		checks := func(b txn.Lock) bool { return a.Hash == b.Hash && b.Mode.Checks() }
		return a.Mode.Marks() && (len(reserved) == 0 || slices.ContainsFunc(reserved, checks))
	})
}
