package flow

import "github.com/waltz-log/waltz/internal/base/txn"

// Progress is what a [Flow] knows about one replica that takes appends.
type Progress struct {
	storage string
	took    txn.ID  // last ID that it has answered
	window  window  // what was sent after that
	read    []Group // what was read for it from other replicas and is not answered
	keep    txn.ID  // the queue keeps committed groups above this for it, or keepNothing
	current bool
	gone    bool
	epoch   int   // see Flow.Refused
	pause   Do    // why the next sending must wait, or Nothing
	full    error // why it has no room; nil if it has, as far as we know
	fullAt  txn.ID
	silent  int
}

// Storage returns the name of the replica's storage.
func (p *Progress) Storage() string { return p.storage }

// Took returns the last transaction that the replica has answered.
func (p *Progress) Took() txn.ID { return p.took }

// Unanswered returns how many bytes were sent and are not answered.
func (p *Progress) Unanswered() int { return p.window.bytes }

// Current reports whether the replica gets new groups directly.
func (p *Progress) Current() bool { return p.current }

// Gone reports whether the replica was removed.
func (p *Progress) Gone() bool { return p.gone }

// Epoch returns the number that the replica's next messages have.
func (p *Progress) Epoch() int { return p.epoch }

// Full returns why the replica has no room, or nil if it has.
func (p *Progress) Full() error { return p.full }

// Silent returns how many times [Flow.Tick] was called since the replica last answered. It
// is 0 if it owes no answer, or if its disk is full.
func (p *Progress) Silent() int { return p.silent }

// sent returns the last ID that was sent to the replica.
func (p *Progress) sent() txn.ID {
	if n := len(p.window.sent); n > 0 {
		return p.window.sent[n-1].last
	}
	return p.took
}

// Do says what to do for a replica that is behind.
type Do uint8

const (
	// Nothing means: the replica is current or gone.
	Nothing Do = iota
	// Send means: send Step.Group, and report an error to NotTaken.
	Send
	// Read means: read the records after Step.Prev up to Step.Last from another replica, or the
	// first ones if they don't fit into one message. Pass them to Found.
	Read
	// Await means: wait for the next answer of the replica.
	Await
	// PauseBusy means: wait a moment, because the storage has too much to do.
	PauseBusy
	// PauseFull means: wait until there may be room on the replica's disk.
	PauseFull
)

// Step is one thing to do for a replica. Call [Flow.Next] again when it is done.
type Step struct {
	Do
	Group
}

// readMax is how many messages may be held that were read for one replica. So the next one
// is read while the replica writes the last one.
const readMax = 2

// Next returns what to do for a replica. Only one step at a time may be under way for each
// replica.
//
//   - Old records are read from another replica. The last of these messages reaches the end
//     of what was committed when it was read. From then on, the queue keeps what is
//     committed.
//   - All later records are in the queue. They are sent as fast as the replica answers.
//     When none are left, the replica is current.
func (f *Flow) Next(p *Progress) Step {
	if p.gone || p.current {
		return Step{}
	}
	if do := p.pause; do != Nothing {
		p.pause = Nothing
		return Step{Do: do}
	}
	sent := p.sent()
	if sent == f.last {
		p.current, p.keep, p.read, f.changed = true, keepNothing, nil, true
		f.trim()
		return Step{}
	}
	g, held := f.found(p, sent)
	switch {
	case !held && (len(p.window.sent) > len(p.read) || len(p.read) == readMax):
		return Step{Do: Await}
	case !held:
		p.keep = f.committed
		f.trim()
		return Step{Read, Group{Prev: sent, PrevStamp: f.stampAt(sent), Last: f.committed}}
	case !p.window.fits(len(g.Frame), f.windowMax):
		return Step{Do: Await}
	}
	p.window.push(g.Last, len(g.Frame))
	return Step{Send, g}
}

// found returns the records that follow id, if they were read for the replica or are in the
// queue.
func (f *Flow) found(p *Progress, id txn.ID) (Group, bool) {
	for _, g := range p.read {
		if g.Prev <= id && id < g.Last {
			return f.after(g, id), true
		}
	}
	g, held := f.behind(id)
	if held {
		p.keep = g.Last
		f.trim()
	}
	return g, held
}

// Found adds records that were read for a replica because Next asked for them.
func (f *Flow) Found(p *Progress, g Group) {
	if !p.gone && g.Last > p.took {
		p.read = append(p.read, g)
	}
}
