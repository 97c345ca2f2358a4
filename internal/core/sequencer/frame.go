package sequencer

import (
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Frame has transactions that were sequenced together, and the answers that wait for them.
// It is committed as a whole.
type Frame struct {
	Records     record.Frame
	First, Last txn.ID
	Begun       int64 // for the caller, who has a clock

	spans []span // its own transactions
	waits []wait // other attempts whose answers rest on it
}

// span is a run of attempts of one client, with consecutive numbers and consecutive IDs.
type span struct {
	to      Client
	seq     uint64
	count   uint32
	outcome Outcome // Committed or Contended
	first   txn.ID
}

// answer notes whom to tell when a transaction is committed. The transaction must be the
// last one in the frame.
func (f *Frame) answer(to Client, seq uint64, id txn.ID, outcome Outcome) {
	if n := len(f.spans); n > 0 {
		s := &f.spans[n-1]
		if s.to == to && s.seq+uint64(s.count) == seq && s.first+txn.ID(s.count) == id && s.outcome == outcome {
			s.count++
			return
		}
	}
	f.spans = append(f.spans, span{to: to, seq: seq, count: 1, outcome: outcome, first: id})
}

// wait is an answer that has to wait until an earlier transaction is committed.
type wait struct {
	Answer
	request txn.RequestID
}

// flights are the frames in flight, oldest first.
type flights struct {
	list         []Frame
	unsent       int // number of frames at the end that the caller has not taken yet
	bytes        int
	transactions int
}

func (q *flights) push(f Frame) {
	q.list = append(q.list, f)
	q.unsent++
	q.bytes += len(f.Records)
	q.transactions += int(f.Last - f.First + 1)
}

func (q *flights) pop() Frame {
	f := q.list[0]
	q.list[0] = Frame{}
	q.list = q.list[1:]
	q.unsent = min(q.unsent, len(q.list))
	q.bytes -= len(f.Records)
	q.transactions -= int(f.Last - f.First + 1)
	return f
}

// find returns the frame in flight that has a transaction, or nil.
func (q *flights) find(id txn.ID) *Frame {
	for i := len(q.list) - 1; i >= 0; i-- {
		if f := &q.list[i]; f.First <= id {
			if id <= f.Last {
				return f
			}
			return nil
		}
	}
	return nil
}
