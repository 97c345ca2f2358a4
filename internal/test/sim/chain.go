package sim

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Chains counts what happened to attempts that rest on others.
type Chains struct {
	Committed uint64
	InFlight  uint64 // they were taken before their client knew that their bases were committed
	TooEarly  uint64 // they arrived before a base
	Doomed    uint64 // their client refused them, because a base was refused
	Outdated  uint64 // they were given to a server that knows no chains
}

func (c *Chains) add(o Chains) {
	c.Committed += o.Committed
	c.InFlight += o.InFlight
	c.TooEarly += o.TooEarly
	c.Doomed += o.Doomed
	c.Outdated += o.Outdated
}

// base is the attempt on top of which a lock was read.
type base struct {
	lock txn.LockHash
	try  *attempt
}

// chaining reports whether the clients of a schedule rest attempts on each other.
func (s *setup) chaining() bool { return s.seed%3 != 0 }

// outdated reports whether a server speaks a protocol without chains.
func (s *server) outdated() bool { return s.w.seed%3 == 2 && s.index == int(s.w.seed/3%serversMax) }

// chain lets most new attempts rest on the client's last ones that took their locks. Those may be
// in flight, or committed long ago.
func (c *client) chain(a *attempt) {
	for _, l := range a.locks {
		on := c.lastOn[l.Hash-1]
		if c.w.chaining() && a.n%4 != 0 && l.Mode.Checks() && on != nil && !on.failed && !on.forgotten() {
			a.bases = append(a.bases, base{l.Hash, on})
			c.w.note("   on top of request %d", int64(on.n))
		}
	}
	for _, l := range a.locks {
		if l.Mode.Marks() {
			c.lastOn[l.Hash-1] = a
		}
	}
}

// sending returns how the attempt is sent now.
func (a *attempt) sending() sending {
	s := sending{mark: a.mark, resent: a.unsure, basesCommitted: true}
	for _, b := range a.bases {
		if b.try.done && !b.try.failed {
			s.mark = max(s.mark, b.try.told)
		} else {
			s.basesCommitted = false
		}
	}
	return s
}

// behindBases sends the attempt again as soon as its bases are committed.
func (a *attempt) behindBases() {
	if a.resting = !a.sending().basesCommitted; !a.resting {
		a.later()
	}
}

// tellFollowers goes on with what rests on an attempt that is done. If that one was refused, the
// client refuses them without asking a server. That must be true, too.
func (c *client) tellFollowers(ended *attempt) {
	for _, a := range slices.Clone(c.open) {
		if a.done || !slices.ContainsFunc(a.bases, func(b base) bool { return b.try == ended }) {
			continue
		}
		if !ended.failed {
			if a.resting {
				a.behindBases()
			}
			continue
		}
		c.w.chains.Doomed++
		if !c.w.disaster && !a.forgotten() {
			c.w.checkAnswer(a, answer{staleAnswer, txn.None})
		}
		c.finish(a, answer{staleAnswer, txn.None})
	}
}

// decode returns an attempt as the server understands it.
func (s *server) decode(try *attempt, from sending) txn.Attempt {
	a := txn.Attempt{Request: try.request, ClientHWM: try.hwm, SentHWM: from.mark, Resend: from.resent, Locks: try.locks}
	if len(try.bases) > 0 && s.outdated() {
		s.w.chains.Outdated++
		a.ClientHWM = txn.None
		return a
	}
	for _, b := range try.bases {
		a.After, a.AfterCommitted = append(a.After, txn.After{Lock: b.lock, Request: b.try.request}), from.basesCommitted
	}
	return a
}

// checkBases checks that a transaction that was just committed comes directly after its base, for
// each lock that has one (I5).
func (w *world) checkBases(r *rec) {
	for _, b := range r.try.bases {
		if taken := w.lastTaken[b.lock-1]; taken == txn.None || w.truth[taken].try != b.try {
			panic(violation{"I5", fmt.Sprintf("request %d rests on request %d and is committed as %d, though %d took its lock last", r.try.n, b.try.n, r.id, taken)})
		}
	}
	if len(r.try.bases) > 0 {
		w.chains.Committed++
	}
}

// rests reports whether a lock of the attempt has a base.
func (a *attempt) rests(lock txn.LockHash) bool {
	return slices.ContainsFunc(a.bases, func(b base) bool { return b.lock == lock })
}
