package servicecheck

import (
	"fmt"
	"maps"
	"strings"

	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/waltz"
)

// counter compares the log's transactions up to the mark with the number that the service has applied.
type counter struct {
	*subject
	// declared has the kinds that the service is known to have had at the transaction that was added last.
	declared map[waltz.Header]bool

	total   int64 // of the kinds that it applies
	early   int64 // those that may have passed before it had their kind
	dropped int64 // of the kinds that it no longer applies
}

// retryEpochMin is the lowest epoch after a letter was retried. The request and the retry each raise it.
const retryEpochMin = 2

func newCounter(s *subject) *counter {
	c := &counter{subject: s, declared: map[waltz.Header]bool{}}
	if len(s.metadata.Kinds) == 1 && !s.metadata.Partial { // so the service began with that kind
		maps.Copy(c.declared, s.metadata.Kinds)
	}
	return c
}

func (c *counter) add(t *waltz.Committed, signed bool) {
	switch applies, known := c.metadata.Kinds[t.Header]; {
	case !known, t.ID > c.mark.HighWaterMark:
	case !applies:
		c.dropped++
	case signed, c.declared[t.Header]:
		c.declared[t.Header] = true
		c.total++
	default:
		c.early++
		c.total++
	}
}

// judge adds what the count says. The keys have already shown that some transactions were found or lost.
func (c *counter) judge(out *Partition, found, lost int64) {
	keyless := c.total - found - lost
	counted := c.mark.Applied + c.mark.Skipped + c.letters
	short := min(c.total-lost-counted, keyless)
	counts := fmt.Sprintf("the log has %s of its kinds up to the mark, and the database accounts for %d", plural.Count(c.total, "transaction"), counted)
	retried := c.mark.Epoch >= retryEpochMin
	switch {
	case c.bounds.First > 0:
		out.addOpen(NotChecked, CheckTrimmed, "transactions before %d, which the log no longer has in full, and all without an idempotency key", c.bounds.First)
	case c.metadata.Kinds == nil:
		out.addOpen(NotChecked, CheckCount, "transactions without an idempotency key: start the service once with this release, which records its kinds")
	case keyless == 0:
	case short > c.early && !retried:
		out.Missing += short - c.early
		out.add(Wrong, "the service never applied at least %s without a stored key: %s", plural.Count(short-c.early, "transaction"), counts)
	case short > 0:
		var causes []string
		if retried {
			causes = append(causes, "were dead or held letters, and were applied later")
		}
		if c.early > 0 {
			causes = append(causes, "passed before a deploy added their kind")
		}
		out.addOpen(Unsure, CheckCount, "the service may lack %s: %s. That is no gap if they %s", plural.Count(short, "transaction"), counts, strings.Join(causes, ", or "))
	case counted > c.total+c.dropped, c.dropped > 0 && counted < c.total+c.dropped:
		out.addOpen(NotChecked, CheckCount, "%s without a stored key, because the count may include other kinds: %s", plural.Count(keyless, "transaction"), counts)
	}
}
