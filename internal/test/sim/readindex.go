package sim

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// round is a question for the end of the log. The server's commit point is the right
// answer if the members confirm that the session is still the latest.
type round struct {
	*session.Round
	t         *serverSession
	committed txn.ID // the server's answer
	truth     txn.ID // what was really committed when the server was asked
}

func (s *server) confirm() {
	t := s.current
	if t == nil || t.ended || !t.isOpen {
		return
	}
	r := &round{Round: t.leader.NewRound(), t: t, committed: t.leader.Committed(), truth: s.w.committed()}
	for _, l := range t.links {
		if l != nil {
			s.w.push(&packet{kind: confirmSent, t: t, s: l.s, link: l, round: r})
		}
	}
}

func (r *round) confirmed(p *packet) {
	if why, _ := session.Refused(p.why); why == session.Fenced {
		r.t.linkFailed(p.link, p.why)
		return
	}
	if p.why != nil {
		return
	}
	r.Confirmed(p.s.name, p.link.self)
	if r.t.leader.Latest(r.Round) {
		r.t.w.checkReadIndex(r)
	}
}
