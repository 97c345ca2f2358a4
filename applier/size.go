package applier

import (
	"errors"
	"sort"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// errTooLarge means that an SQL transaction was too much for the database. It is tried
// again with fewer transactions of the log.
var errTooLarge = errors.New("too much for one SQL transaction")

// size limits SQL transactions after one was too much for the database. For example,
// it took longer than a statement may.
type size struct {
	most  int       // largest number of items and keys together; 0 if only the options limit it
	until time.Time // after this time, twice as many are tried

	since time.Time // when it was last halved
	// doubtful means that the only sign was lost connections, for the first time in a while. A failover
	// looks the same, so the size is kept for only one step.
	doubtful bool
}

// sizePause says how long a smaller size is kept: ten times as long as the SQL
// transaction took that was too large. So attempts with a larger size cost at most a
// tenth of the time.
const sizePause = 10

// shrink halves the size, after an SQL transaction with n items and keys was too
// large.
func (w *worker) shrink(n int, f Fault, took time.Duration) {
	now := time.Now()
	pause := sizePause * took
	repeated := now.Sub(w.size.since) < 2*pause
	w.size = size{most: n / 2, until: now.Add(pause), since: now, doubtful: !f.TooMuch && !repeated}
	w.update(func(s *PartitionStatus) { s.SizeMax, s.SizeFault = w.size.most, f })
	w.a.logger.Warn("an SQL transaction was too much for the database, going on with smaller ones",
		"partition", w.ref.Partition, "transactions", n, "next", w.size.most, "took", took, "class", f.Class, "code", f.Code, "text", f.Text)
}

// expire lets the size grow from the next step on. It is for an outage, which may have made a step
// look too large.
func (s *size) expire() { s.until = time.Time{} }

// grow doubles the size, if it is time to try that.
func (w *worker) grow() {
	if w.size.most == 0 || time.Now().Before(w.size.until) {
		return
	}
	w.size.most *= 2
	if w.size.most/w.a.o.BacklogFactor >= w.a.o.BatchTransactionsMax {
		w.size.most = 0
		w.a.logger.Info("SQL transactions have their full size again", "partition", w.ref.Partition)
	}
	w.update(func(s *PartitionStatus) {
		s.SizeMax = w.size.most
		if s.SizeMax == 0 {
			s.SizeFault = Fault{}
		}
	})
}

// weight returns the number of items and keys of a part, which is a measure of its size.
func (b *batch) weight(p part) int { return p.to - p.from + len(b.keysOf(p)) }

// first returns the beginning of a part. It has at most the given number of items and
// keys, but always at least one transaction.
func (b *batch) first(p part, most int) part {
	if most == 0 || b.weight(p) <= most {
		return p
	}
	upTo := func(ids int) part {
		mark := p.old + waltz.ID(ids)
		return part{p.from, b.above(mark).from, p.old, mark}
	}
	tooMany := sort.Search(int(p.new-p.old), func(ids int) bool { return b.weight(upTo(ids)) > most })
	return upTo(max(1, tooMany-1))
}
