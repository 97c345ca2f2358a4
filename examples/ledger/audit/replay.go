package audit

import (
	"context"
	"fmt"
	"iter"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/waltz"
)

// Log is the log that an audit reads. *waltz.Client implements it.
type Log interface {
	Partitions() int
	PartitionFor(key string) waltz.Partition
	Read(ctx context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error]
}

// problemsMax is how many problems a report describes. It counts all of them.
const problemsMax = 20

// Report is the result of an audit.
type Report struct {
	Transactions int64
	Accounts     int64 // customers'
	Pending      int64 // transfers across partitions that are not finished
	PendingMinor int64 // the sum of their amounts
	Comparable   bool  // the view was made from this log; if false, Behind has no meaning
	Behind       int64 // number of transactions that the view does not show yet
	DeadLetters  int   // open dead letters of the view
	ViewDiffers  bool  // the view is not what the log makes of it
	ProblemCount int
	Problems     []string // the first problems
}

// OK reports whether nothing is wrong.
func (r *Report) OK() bool { return r.ProblemCount == 0 }

func (r *Report) problem(format string, args ...any) {
	if r.ProblemCount++; r.ProblemCount <= problemsMax {
		r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
	}
}

// Span is the part of a log that is audited: each partition from its beginning to End.
//
// With Settled, a log can be audited while others write to it. Some entries depend on an
// earlier entry in another partition. The high-water marks in Settled were all read before
// those in End. So if an entry is not above Settled, the entry that it depends on is not above
// End.
type Span struct{ Settled, End []waltz.ID }

// replay computes the balances from the log.
type replay struct {
	*Report
	Span
	passed       func(ledger.Origin) bool
	partitionFor func(string) waltz.Partition
	balances     map[ledger.Account]int64
	crossings    map[ledger.Origin]*crossing
}

// crossing counts the steps of a transfer across partitions.
type crossing struct {
	amountMinor                       int64
	sent, credited, refused, returned int

	needsSent, needsRefusal bool // true: this step must be in the span
}

// Replay audits the log. It checks that
//
//   - the postings of every entry add up to zero, and are on accounts of its own partition;
//   - no entry overdraws an account, unless the entry allows it;
//   - the money of a transfer across partitions arrives or comes back, but not both;
//   - the transit accounts hold exactly the money of pending transfers.
//
// Replay ignores transactions of other services. A malformed entry is not a problem if passed
// returns true for it, because somebody has discarded it. Replay returns an error only if it
// can't read the log.
func Replay(ctx context.Context, log Log, s Span, passed func(ledger.Origin) bool) (*Report, error) {
	r := &replay{
		Report: &Report{Problems: []string{}}, Span: s, passed: passed, partitionFor: log.PartitionFor,
		balances: map[ledger.Account]int64{}, crossings: map[ledger.Origin]*crossing{},
	}
	for p := range waltz.Partition(log.Partitions()) {
		if err := r.partition(ctx, log, p); err != nil {
			return nil, fmt.Errorf("replay partition %d: %w", p, err)
		}
	}
	r.settle(log.Partitions())
	return r.Report, nil
}

func (r *replay) partition(ctx context.Context, log Log, p waltz.Partition) error {
	if r.End[p] == waltz.None {
		return nil
	}
	keys := map[string]waltz.ID{}
	for tx, err := range log.Read(ctx, p, 0, r.End[p]) {
		if err != nil {
			return err
		}
		if !ledger.IsHeader(tx.Header) {
			continue
		}
		r.Transactions++
		if first, twice := keys[tx.Key]; twice && tx.Key != "" {
			r.problem("partition %d transaction %d: key %q was already used by transaction %d", p, tx.ID, tx.Key, first)
		}
		keys[tx.Key] = tx.ID
		var e ledger.Entry
		if err := (ledger.Codec{}).Decode(tx.Data, &e); err != nil {
			if !r.passed(ledger.Origin{Partition: p, ID: tx.ID}) {
				r.problem("partition %d transaction %d: %v", p, tx.ID, err)
			}
			continue
		}
		r.entry(tx, &e)
	}
	return nil
}

func (r *replay) entry(tx waltz.Committed, e *ledger.Entry) {
	for _, posting := range e.Postings {
		a := posting.Account
		if ledger.PartitionOf(a, r.partitionFor) != tx.Partition {
			r.problem("partition %d transaction %d: account %d belongs to another partition", tx.Partition, tx.ID, a)
		}
		if _, known := r.balances[a]; !known && a.IsCustomer() {
			r.Accounts++
		}
		r.balances[a] += posting.Signed()
		if a.IsCustomer() && posting.Side == ledger.Debit && r.balances[a] < 0 && !e.AllowOverdraft {
			r.problem("partition %d transaction %d: account %d is overdrawn to %d, which is not allowed", tx.Partition, tx.ID, a, r.balances[a])
		}
	}
	if e.Kind == ledger.KindOpened && len(e.Postings) == 0 {
		r.Accounts++
		r.balances[e.Account] += 0
	}
	r.step(tx, e)
}

// step records which step of a transfer across partitions an entry is.
func (r *replay) step(tx waltz.Committed, e *ledger.Entry) {
	origin := ledger.Origin{Partition: tx.Partition, ID: tx.ID}
	if e.Origin != nil {
		origin = *e.Origin
	}
	c := r.crossings[origin]
	if c == nil {
		c = &crossing{amountMinor: e.AmountMinor}
	}
	settled := tx.ID <= r.Settled[tx.Partition]
	c.needsSent = c.needsSent || settled
	switch e.Kind {
	case ledger.KindOut:
		c.sent++
	case ledger.KindIn:
		c.credited++
	case ledger.KindRefused:
		c.refused++
	case ledger.KindReturned:
		c.returned++
		c.needsRefusal = c.needsRefusal || settled
	default:
		return
	}
	if c.amountMinor != e.AmountMinor {
		r.problem("transfer %s: the amount of %s is %d, and that of another step is %d", origin, e.Kind, e.AmountMinor, c.amountMinor)
	}
	r.crossings[origin] = c
}

// settle checks how transfers across partitions ended, and the money in transit.
func (r *replay) settle(partitions int) {
	inTransit := int64(0)
	for origin, c := range r.crossings {
		if !c.possible() {
			r.problem("transfer %s: sent %d times, credited %d, refused %d, returned %d", origin, c.sent, c.credited, c.refused, c.returned)
		}
		if c.sent > 0 && c.credited+c.returned == 0 {
			r.Pending++
			r.PendingMinor += c.amountMinor
		}
		inTransit += c.amountMinor * int64(c.sent-c.credited-c.returned)
	}
	transit, all := int64(0), int64(0)
	for p := range waltz.Partition(partitions) {
		transit += r.balances[ledger.Transit(p)]
	}
	for _, balance := range r.balances {
		all += balance
	}
	if all != 0 {
		r.problem("books don't balance: all accounts sum to %d", all)
	}
	if transit != inTransit {
		r.problem("transit accounts hold %d, pending transfers come to %d", transit, inTransit)
	}
}

// possible reports whether the steps of a transfer fit together. Its money may arrive or come
// back, but not both. No step may be there without the step that it depends on.
func (c *crossing) possible() bool {
	switch {
	case c.sent > 1, c.credited+c.refused > 1, c.returned > 1, c.credited > 0 && c.returned > 0:
		return false
	case c.needsSent && c.sent == 0, c.needsRefusal && c.refused == 0:
		return false
	}
	return true
}
