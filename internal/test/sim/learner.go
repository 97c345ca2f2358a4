package sim

import (
	"math/rand/v2"
	"slices"

	"github.com/waltz-log/waltz/internal/core/session"
)

// Learners counts what happened to newcomers. These are storages that are in M's target
// and get their copy before they are members.
type Learners struct {
	Begun     uint64 // newcomers that a session has begun with
	Disturbed uint64 // newcomers that crashed, or whose disk was wiped or replaced by an older copy
	Offered   uint64 // targets whose newcomers were all near the end of the log
	Abandoned uint64 // newcomers that were no longer wanted
	Joined    uint64 // storages that became members
	Behind    uint64 // those of Joined that had not installed the session when M recorded them
}

func (l *Learners) add(o Learners) {
	l.Begun += o.Begun
	l.Disturbed += o.Disturbed
	l.Offered += o.Offered
	l.Abandoned += o.Abandoned
	l.Joined += o.Joined
	l.Behind += o.Behind
}

func (l *Learners) begin(t *serverSession, storage string) {
	if _, member := t.w.register.m.Member(storage); t.isOpen && !member {
		l.Begun++
	}
}

func (l *Learners) disturb(s *storage) {
	if s.w.learning(s) {
		l.Disturbed++
	}
}

// join counts the new members of a session that is being recorded.
func (l *Learners) join(before, m *session.PartitionState) {
	if m.Opened == before.Opened || len(before.Members) == 0 {
		return
	}
	for _, one := range m.Members {
		if _, was := before.Member(one.Storage); !was {
			l.Joined++
			if one.Installed < m.Opened {
				l.Behind++
			}
		}
	}
}

// learning reports whether a storage is a newcomer of an open session.
func (w *world) learning(s *storage) bool {
	m := &w.register.m
	if _, member := m.Member(s.name); member || !slices.Contains(m.Target, s.name) {
		return false
	}
	return slices.ContainsFunc(w.servers, func(o *server) bool {
		t := o.current
		return t != nil && !t.ended && t.isOpen && t.leader.Session() == s.mem.state.Promised
	})
}

// disturbChange changes the members while something goes wrong. The operator wants newcomers,
// and the session copies to them. At some moment there is a mishap: to a newcomer, to the
// storage that is copied from, to the session, or to the change. Then, in half of the
// cases, a session opens on the target, even if the newcomers don't have their copy yet.
// During that, there is often a second mishap.
func (w *world) disturbChange(a action) bool {
	t, _ := w.serving(a)
	if t == nil {
		return false
	}
	w.setTarget(w.newcomers(a.b))
	i := slices.IndexFunc(w.storages, func(s *storage) bool { return w.isNewcomer(s.name) })
	if i < 0 {
		return false
	}
	for range int(a.b) % 3 {
		i = (i + 1) % len(w.storages)
	}
	for !w.isNewcomer(w.storages[i].name) {
		i = (i + 1) % len(w.storages)
	}
	who := w.storages[i]
	w.deliverCopies(t, who, int(a.a>>4)%64)
	if a.b&0x10 != 0 {
		who.backup = who.disk.clone()
		w.deliverCopies(t, who, int(a.a>>10))
	}
	held := w.mishap(t, who, a.b>>5)
	if a.a&1 == 0 {
		w.changeOver(t, who, a)
	}
	for _, p := range held {
		w.deliver(p)
	}
	return true
}

// newcomers returns a target with at least one storage that is not a member, if there is
// one. Some or all members may stay.
func (w *world) newcomers(b uint16) []string {
	rnd := rand.New(rand.NewPCG(uint64(b), 11))
	var stay, come []string
	for _, i := range rnd.Perm(len(w.storages)) {
		if name := w.storages[i].name; w.isMember(name) {
			stay = append(stay, name)
		} else {
			come = append(come, name)
		}
	}
	if len(come) == 0 {
		return stay
	}
	come = come[:1+rnd.IntN(len(come))]
	if len(stay) > 0 {
		stay = stay[:len(stay)-rnd.IntN(len(stay)+1)]
	}
	return append(come, stay...)
}

func (w *world) isMember(storage string) bool {
	_, ok := w.register.m.Member(storage)
	return ok
}

func (w *world) isNewcomer(storage string) bool {
	return !w.isMember(storage) && slices.Contains(w.register.m.Target, storage)
}

// deliverCopies delivers up to n of a session's messages about M and about copies. Disks sync
// before each one.
func (w *world) deliverCopies(t *serverSession, who *storage, n int) {
	of := func(p *packet) bool {
		switch p.kind {
		case touchTimer, toRegister, fromRegister, toStorage, toSource, fromStorage:
			return p.t == t
		}
		return false
	}
	for i := range n {
		if i%16 == 15 {
			t.appendSome(1, uint16(i))
		}
		for _, s := range w.storages {
			s.sync(1)
		}
		if t.ended || !w.deliverFirst(of) {
			return
		}
	}
}

// mishap lets something go wrong with a newcomer or with the change. It returns messages
// that must arrive late.
func (w *world) mishap(t *serverSession, who *storage, b uint16) []*packet {
	under := func(p *packet) bool { return p.t == t && p.s == who && p.isMessage() }
	switch b % 12 {
	case 0, 1:
		who.crash(b >> 4)
		who.up = true
	case 2:
		who.wipe()
	case 3, 4:
		who.restore()
	case 5:
		for _, p := range w.hold(under) {
			w.lose(p)
		}
	case 6, 7:
		return w.hold(under)
	case 8: // the change is given up
		var back []string
		for _, m := range w.register.m.Members {
			back = append(back, m.Storage)
		}
		w.setTarget(back)
		w.deliverCopies(t, who, int(b>>4)%16)
	case 9: // the operator makes another change before this one is finished
		w.setTarget(w.newcomers(b >> 1))
		w.deliverCopies(t, who, int(b>>4)%16)
	case 10:
		for _, l := range t.links { // this may be the storage that is copied from
			if l != nil {
				l.s.crash(b >> 4)
				break
			}
		}
	case 11:
		t.ended = true
		w.push(&packet{kind: reopenTimer, server: t.server})
	}
	return nil
}

// changeOver appends records that the newcomers don't get, and then opens a session on
// the target. Meanwhile something breaks, or the server reaches only a bare majority of
// the old members.
func (w *world) changeOver(t *serverSession, who *storage, a action) {
	t.appendSome(1+int(a.a>>1)%4, a.b)
	w.appendsArrive(t)
	s := t.server
	if a.a&8 != 0 {
		s = w.servers[(s.index+1)%len(w.servers)]
		s.generation = max(s.generation, t.server.generation)
	}
	s.prepared = slices.Clone(w.register.m.Target)
	if a.b&3 == 0 {
		w.leaveBareMajority(s)
	}
	if a.b&12 == 0 {
		w.takeOver(s, int(a.a>>5)%4)
		return
	}
	s.seize()
	s.open()
	w.deliverCopies(s.current, who, 4+int(a.a>>6)%48)
	switch a.b >> 2 % 8 {
	case 0:
		who.crash(a.a)
	case 1:
		who.wipe()
	case 2:
		who.restore()
	case 3:
		s.current.ended = true
		w.push(&packet{kind: reopenTimer, server: s})
	case 4:
		w.setTarget(w.newcomers(a.a))
	}
}

// appendsArrive delivers a session's appends and their answers.
func (w *world) appendsArrive(t *serverSession) {
	for range 24 {
		if t.ended || !w.deliverFirst(func(p *packet) bool { return p.t == t && (p.kind == stream || p.kind == appended) }) {
			return
		}
		for _, s := range w.storages {
			s.sync(1)
		}
	}
}

// leaveBareMajority cuts a server off from all members that are not needed for a
// majority.
func (w *world) leaveBareMajority(s *server) {
	members := w.register.m.Members
	for i, m := range members {
		if i > len(members)/2 {
			w.cut[s.index][w.storage(m.Storage).index] = true
		}
	}
}
