package reactor

import (
	"sync"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// inbox is how other goroutines tell a lane what has happened. They never wait for it.
type inbox struct {
	wake     chan struct{}
	bytesMax int

	mu sync.Mutex
	// causes are all causes after from, up to through. If they become too many, they are dropped, and the lane reads them from the log.
	causes        []waltz.Committed
	bytes         int
	from, through waltz.ID
	woken         waltz.ID // through, when the lane was last woken
	news          news
}

// news is what a lane takes at once.
type news struct {
	claim    *reaction.Claim
	requests []request // at most requestsMax
	results  []result  // at most one for each attempt that runs

	renewed map[waltz.ID]bool // calls that earlier owners still run

	checkpoint bool     // the horizon has moved
	operated   waltz.ID // the last record with which an operator has settled tasks, or 0
}

// request is an operator's wish to retry or discard.
type request struct {
	reaction.Range
	id      waltz.ID // of its record
	discard bool
	only    []waltz.ID // sorted; nil: the whole range
}

// requestsMax limits the requests that wait. Older ones are forgotten, and their tasks stay set aside.
const requestsMax = 256

func lastRequests(all []request) []request { return all[max(0, len(all)-requestsMax):] }

// taskBytes is the memory for a task without its data.
const taskBytes = 512

// weight returns the memory for a task.
func weight(c *waltz.Committed) int { return len(c.Data) + taskBytes }

// begin says that the inbox gets what is committed after end. Nobody else may use it yet.
func (in *inbox) begin(end waltz.ID) {
	in.from = end
	in.through = end
	in.woken = end
}

// offer adds the causes of the next batch.
func (in *inbox) offer(b *waltz.Batch, causes reaction.Causes) {
	in.mu.Lock()
	defer in.mu.Unlock()
	added := false
	for i := range b.Transactions {
		if c := &b.Transactions[i]; causes.Has(c) {
			if in.bytes > in.bytesMax {
				in.causes, in.bytes, in.from = nil, 0, c.ID-1
			}
			in.causes, in.bytes, added = append(in.causes, c.Clone()), in.bytes+weight(c), true
		}
	}
	if in.through = b.HighWaterMark; added || in.through-in.woken >= checkpointEvery {
		in.woken = in.through
		parallel.Wake(in.wake)
	}
}

// take passes the causes after read to add, as long as that has room, and returns up to where the lane has them now. If the inbox
// begins later, it returns where.
func (in *inbox) take(read waltz.ID, add func(waltz.Committed) bool) (now, begins waltz.ID) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if read < in.from {
		return read, in.from
	}
	for ; len(in.causes) > 0; in.causes = in.causes[1:] {
		c := &in.causes[0]
		if c.ID > read && !add(*c) {
			in.from = c.ID - 1
			return in.from, in.from
		}
		in.bytes -= weight(c)
		*c = waltz.Committed{}
	}
	in.from = in.through
	return max(read, in.through), in.from
}

func (in *inbox) tell(change func(*news)) {
	in.mu.Lock()
	change(&in.news)
	in.mu.Unlock()
	parallel.Wake(in.wake)
}

// end returns the last transaction that the feed has brought.
func (in *inbox) end() waltz.ID {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.through
}

func (in *inbox) hasClaim() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.news.claim != nil
}

func (in *inbox) claimed(c reaction.Claim) {
	in.tell(func(n *news) {
		if n.claim != nil {
			c = c.Completed(*n.claim)
		}
		n.claim = &c
	})
}

func (in *inbox) requested(r request) {
	in.tell(func(n *news) { n.requests = lastRequests(append(n.requests, r)) })
}

func (in *inbox) renewed(calls []waltz.ID) {
	in.tell(func(n *news) {
		if n.renewed == nil {
			n.renewed = map[waltz.ID]bool{}
		}
		for _, id := range calls {
			n.renewed[id] = true
		}
	})
}

func (in *inbox) ended(r result) { in.tell(func(n *news) { n.results = append(n.results, r) }) }

func (in *inbox) read() (n news) {
	in.mu.Lock()
	defer in.mu.Unlock()
	n, in.news = in.news, news{}
	return n
}
