package tcplink

import (
	"bytes"
	"slices"
)

// Moment says when a connection is cut: before or after the server gets a certain text
// from the client.
type Moment int

// The moments.
const (
	BeforeSent Moment = iota // the server never gets the text
	InFlight                 // the server gets the text, but the client does not wait for the answer
	Answered                 // the server has answered, but the answer is lost
)

// plan is a cut that has not happened yet.
type plan struct {
	moment Moment
	text   []byte // upper case
	done   chan struct{}
}

// CutAt cuts the next connection whose client sends a text of at most 64 bytes. Upper and lower
// case don't matter. CutAt returns at once. The channel is closed when the connection is cut. If
// CutAt is called again before that, only the later call counts.
func (l *Link) CutAt(m Moment, text string) <-chan struct{} {
	p := &plan{m, bytes.ToUpper([]byte(text)), make(chan struct{})}
	l.plan.Store(p)
	return p.done
}

// overlap is the number of bytes that are searched again, because a text may arrive in two pieces.
const overlap = 64

// match returns the link's plan, and takes it from the link, if its text ends in this piece from the
// client. A text that ended earlier may have been sent before there was a plan.
func (p *pair) match(piece []byte) *plan {
	plan := p.link.plan.Load()
	found := plan != nil && bytes.Contains(bytes.ToUpper(slices.Concat(last(p.sent, len(plan.text)-1), piece)), plan.text)
	p.sent = last(append(p.sent, last(piece, overlap)...), overlap)
	if found && p.link.plan.CompareAndSwap(plan, nil) {
		return plan
	}
	return nil
}

func last(b []byte, n int) []byte { return b[max(0, len(b)-n):] }
