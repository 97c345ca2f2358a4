package flow

import (
	"math"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/ring"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Group is a frame of records on its way to the replicas. Its records follow the record
// (Prev, PrevStamp), and the last one has the ID Last.
type Group struct {
	Prev      txn.ID
	PrevStamp txn.SessionID
	Last      txn.ID
	Frame     record.Frame
}

// queue holds the groups that were appended and are not committed, in order.
//
// Committed groups are dropped at once, even if some replicas still need them (I9). Those
// replicas get them from the log. There is one exception. While a replica gets its last
// records from the log, the queue keeps what is committed meanwhile, up to keptMax bytes.
// Otherwise that replica would stay one step behind for ever.
type queue struct {
	session   txn.SessionID
	high      txn.ID // end of the log before the first group
	highStamp txn.SessionID

	groups    ring.Queue[Group]
	kept      int // number of groups at the front that are committed
	last      txn.ID
	committed txn.ID

	bytes     int // of the groups that are not committed
	keptBytes int // of the committed groups
	keptMax   int
}

const keepNothing = txn.ID(math.MaxInt64)

// Last returns the last appended transaction.
func (q *queue) Last() txn.ID { return q.last }

// Empty reports whether everything that was appended is committed.
func (q *queue) Empty() bool { return q.groups.Len() == q.kept }

// Bytes returns the size of what is appended and not committed.
func (q *queue) Bytes() int { return q.bytes }

// KeptBytes returns the size of what is committed and kept for replicas that are behind.
func (q *queue) KeptBytes() int { return q.keptBytes }

// stampAt returns the stamp of a record that is not before the session's first append by
// more than one.
func (q *queue) stampAt(id txn.ID) txn.SessionID {
	if id <= q.high {
		return q.highStamp
	}
	return q.session
}

func (q *queue) push(frame record.Frame, last txn.ID) Group {
	g := Group{Prev: q.last, PrevStamp: q.stampAt(q.last), Last: last, Frame: frame}
	q.groups.Push(g)
	q.bytes += len(frame)
	q.last = last
	return g
}

func (q *queue) release(committed txn.ID) {
	q.committed = committed
	for q.kept < q.groups.Len() && q.groups.At(q.kept).Last <= committed {
		n := len(q.groups.At(q.kept).Frame)
		q.bytes -= n
		q.keptBytes += n
		q.kept++
	}
}

// trim drops committed groups that no replica needs, and the oldest ones if they exceed
// keptMax.
func (f *Flow) trim() {
	keep := keepNothing
	for _, p := range f.replicas {
		keep = min(keep, p.keep)
	}
	q := &f.queue
	for q.kept > 0 && (q.groups.At(0).Last <= keep || q.keptBytes > q.keptMax) {
		q.keptBytes -= len(q.groups.Pop().Frame)
		q.kept--
	}
}

// behind returns the records that follow id, up to the end of their group. It returns false
// if the queue does not have them.
func (q *queue) behind(id txn.ID) (Group, bool) {
	i := q.groups.Search(func(g *Group) bool { return g.Last > id })
	if i == q.groups.Len() || q.groups.At(i).Prev > id {
		return Group{}, false
	}
	return q.after(*q.groups.At(i), id), true
}

// after returns a group without its records up to id.
func (q *queue) after(g Group, id txn.ID) Group {
	for g.Prev < id {
		g.Frame = g.Frame[g.Frame.TrustedLen():]
		g.Prev, g.PrevStamp = g.Prev+1, q.session
	}
	return g
}

// window is what was sent to one replica and not answered, oldest first.
type window struct {
	sent  []sending
	bytes int
}

type sending struct {
	last  txn.ID
	bytes int
}

// fits reports whether n more bytes may be sent if the limit is most.
func (w *window) fits(n, most int) bool { return len(w.sent) == 0 || w.bytes+n <= most }

func (w *window) push(last txn.ID, bytes int) {
	w.sent = append(w.sent, sending{last, bytes})
	w.bytes += bytes
}

// takeBack forgets the newest message, which the storage did not accept.
func (w *window) takeBack() {
	if n := len(w.sent); n > 0 {
		w.bytes -= w.sent[n-1].bytes
		w.sent = w.sent[:n-1]
	}
}

// answered forgets everything up to last.
func (w *window) answered(last txn.ID) {
	n := 0
	for n < len(w.sent) && w.sent[n].last <= last {
		w.bytes -= w.sent[n].bytes
		n++
	}
	if n > 0 {
		w.sent = w.sent[:copy(w.sent, w.sent[n:])]
	}
}
