package reactor

import "time"

// batchSize chooses how many events a subscription's next batch may have.
//
// After a failure, batches begin again with one event and double, which finds the event that fails. After a timeout,
// they stop doubling at half of the batch that has timed out, or earlier if their durations ask for that.
type batchSize struct {
	next  int
	limit int

	tooLong   time.Duration // for which the last batch with a timeout has run
	delivered int           // batches since the limit was set
}

// probeAfter is after how many batches the limit doubles, although they are slow. The timeout may have had another
// cause than the size. If it had not, the repeats are about one event in sixteen.
const probeAfter = 32

func newBatchSize() batchSize { return batchSize{next: BatchMax, limit: BatchMax} }

// failed notes any batch that was not delivered.
func (s *batchSize) failed() { s.next = 1 }

// timedOut notes that the receiver has not finished a batch in time.
func (s *batchSize) timedOut(events int, took time.Duration) {
	if events > 1 { // a single event says nothing about sizes
		*s = batchSize{next: 1, limit: events / 2, tooLong: took}
	}
}

// succeeded notes a batch that was delivered.
func (s *batchSize) succeeded(events int, took time.Duration) {
	s.delivered++
	hasTimeToSpare := events >= s.limit && took < s.tooLong/4
	if hasTimeToSpare || s.delivered >= probeAfter {
		s.limit = min(2*s.limit, BatchMax)
		s.delivered = 0
	}

	grown := 2 * s.next
	if s.tooLong > 0 && took > 0 { // half of the batch that has timed out may still be too much
		fitting := int(s.tooLong * 4 / 5 * time.Duration(events) / took)
		grown = min(grown, max(s.next+1, fitting))
	}
	s.next = min(grown, s.limit)
}
