package storageclient

import (
	"fmt"

	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/ring"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
)

// link is the state of the append stream: what waits to be sent and what waits for an
// answer. Client.mu protects it. It has no goroutine and makes no calls.
type link struct {
	stream grpc.ClientStream // nil if there is none
	closed error             // what Append returns after Close
	full   error             // what the storage last said about a full disk

	lanes   map[txn.Partition]*lane
	waiting []session.Append // not sent yet
	spare   []session.Append // an array to be used again for waiting
	next    uint64           // number of the next append
	sent    uint64           // number of the first append that was not sent
	sending bool             // a goroutine is in pump
	bytes   int              // of everything that waits to be sent or answered
	onWay   int              // of what was sent and not answered
}

// overhead is about what an append takes on the wire in addition to its records.
const overhead = 96

func cost(m *session.Append) int { return len(m.Records) + overhead }

// finished is an append that has its answer. Its done function is called after mu is
// unlocked.
type finished struct {
	done   func(session.Appended, error)
	answer session.Appended
	err    error
}

// push queues an append.
func (l *link) push(m *session.Append, done func(session.Appended, error)) {
	ln := l.lanes[m.Partition]
	if ln == nil {
		ln = &lane{}
		l.lanes[m.Partition] = ln
	}
	ln.Push(entry{seq: l.next, bytes: cost(m), done: done})
	l.waiting = append(l.waiting, *m)
	l.bytes += cost(m)
	l.next++
}

// take fills a message with waiting appends. It takes groupBytes at most, unless the
// first append is larger.
func (l *link) take(g *storagewire.Appends) {
	n, bytes := 0, 0
	for n < len(l.waiting) && (n == 0 || bytes+cost(&l.waiting[n]) <= groupBytes) {
		bytes += cost(&l.waiting[n])
		n++
	}
	g.FirstSeq, g.Appends = l.sent, l.waiting[:n]
	l.waiting, l.spare = append(l.spare, l.waiting[n:]...), nil
	clear(g.Appends[n:cap(g.Appends)]) // these were copied
	l.sent += uint64(n)
	l.onWay += bytes
}

// giveBack takes back the array of a message that was sent.
func (l *link) giveBack(g *storagewire.Appends) {
	clear(g.Appends)
	l.spare, g.Appends = g.Appends[:0], nil
}

// answered removes the appends that the storage has on its disk from their lane, and adds
// them to out.
func (l *link) answered(a *storagewire.Appended, out []finished) ([]finished, error) {
	ln := l.lanes[a.Partition]
	if ln == nil || a.Seq >= l.sent {
		return out, fmt.Errorf("it answered append %d of partition %d, which it was not sent", a.Seq, a.Partition)
	}
	for ln.Len() > 0 && ln.At(0).seq <= a.Seq {
		out = l.settle(ln.Pop(), session.Appended{Replica: a.Replica, Last: a.Last}, nil, out)
	}
	return out, nil
}

// failed removes one append that the storage did not accept from its lane. The storage
// refuses later ones separately, since they do not follow its log.
func (l *link) failed(f *storagewire.Failed, out []finished) ([]finished, error) {
	ln := l.lanes[f.Partition]
	if ln != nil && f.Seq < l.sent {
		if i := ln.Search(func(e *entry) bool { return e.seq >= f.Seq }); i < ln.Len() && ln.At(i).seq == f.Seq {
			return l.settle(ln.Remove(i), session.Appended{}, f.Error, out), nil
		}
	}
	return out, fmt.Errorf("it failed append %d of partition %d, which was not sent or is answered", f.Seq, f.Partition)
}

// settle subtracts an answered append from the totals and adds it to out.
func (l *link) settle(e entry, answer session.Appended, err error, out []finished) []finished {
	l.bytes -= e.bytes
	l.onWay -= e.bytes
	return append(out, finished{done: e.done, answer: answer, err: err})
}

// breakOff empties the link after its stream was lost, and returns the unanswered
// appends.
func (l *link) breakOff(err error) (out []finished) {
	for _, ln := range l.lanes {
		for i := range ln.Len() {
			out = append(out, finished{done: ln.At(i).done, err: err})
		}
	}
	clear(l.lanes)
	l.stream, l.full, l.waiting, l.sent, l.bytes, l.onWay = nil, nil, nil, l.next, 0, 0
	return out
}

// lane has the unanswered appends of one partition, in order.
type lane = ring.Queue[entry]

// entry is one unanswered append.
type entry struct {
	seq   uint64
	bytes int
	done  func(session.Appended, error)
}
