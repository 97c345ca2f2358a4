package main_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// judge replays each partition in the model, in the order that the answers give, and holds each call against it.
// A success must be allowed at its place. A read must show the state that it names.
// A refusal must be right in some state between the start and the end of its call.
type judge struct {
	t     *testing.T
	calls []*call
	end   marks

	homes    map[int64]int
	asked    map[string]time.Time // when each write was first sent, by its key and contents
	named    map[position][]*call // the writes that were answered with each entry
	journeys map[position]*journey
	relayed  map[position]*journey

	occurred map[string]int
	turnover map[posting]int64 // the sum for each account, currency and side
}

func judgeCalls(t *testing.T, calls []*call, end marks) *judge {
	j := &judge{
		t: t, calls: calls, end: end,
		homes: map[int64]int{}, asked: map[string]time.Time{}, named: map[position][]*call{},
		journeys: map[position]*journey{}, relayed: map[position]*journey{},
		occurred: map[string]int{}, turnover: map[posting]int64{},
	}
	j.index()
	j.followJourneys()
	for p := range partitions {
		j.replay(p)
	}
	return j
}

func identity(r request) string {
	key, contents := keyOf(r)
	return key + " " + contents
}

func (j *judge) index() {
	for _, c := range j.calls {
		if c.outcome != done || c.reads() {
			j.count(c.op, c.outcome) // A write that is done counts by its entry, because its first answer may be lost.
		}
		if c.op == opMalformed {
			require.Equal(j.t, c.flaw.want, c.outcome, "%s", c)
		}
		if c.op == opMalformed || c.reads() {
			continue
		}

		if first, ok := j.asked[identity(c.request)]; !ok || c.sent.Before(first) {
			j.asked[identity(c.request)] = c.sent
		}
		if at := c.committed(); at != nil {
			require.LessOrEqual(j.t, at.id, j.end[at.partition], "the log lacks the entry of %s", c)
			j.named[*at] = append(j.named[*at], c)
			if c.op == opOpen {
				j.homes[c.account] = at.partition
			}
		}
	}
}

func (j *judge) count(what ...any) { j.occurred[fmt.Sprintf("%v", what)]++ }

// followJourneys assigns the entries that no caller has asked for to the transfers between partitions.
// They have the type and the memo of their transfer, which no other one has.
func (j *judge) followJourneys() {
	currencies := map[int64]string{}
	byNote := map[note]*journey{}
	for at, calls := range j.named {
		switch c := calls[0]; {
		case c.op == opOpen:
			currencies[c.account] = cmp.Or(c.Currency, "CZK")
		case c.status == http.StatusAccepted:
			j.journeys[at] = &journey{note: c.got.note, payment: c.got.payment, out: at}
			byNote[c.got.note] = j.journeys[at]
		}
	}

	for _, c := range j.calls {
		if c.op != getEntry || j.named[c.entry] != nil {
			continue
		}
		trip := byNote[c.got.note]
		require.NotNil(j.t, trip, "nobody has asked for this entry: %s", c)
		step := &trip.arrival
		if c.got.Kind == "TRANSFER_RETURNED" {
			step = &trip.back
		}
		require.Nil(j.t, *step, "this step has happened twice: %s", c)
		*step = &c.entry
		trip.credited = trip.credited || c.got.Kind == "TRANSFER_IN"
		j.relayed[c.entry] = trip
	}

	for at, trip := range j.journeys {
		trip.currency = currencies[trip.From]
		require.True(j.t, trip.arrival != nil && trip.arrival.partition == j.homes[trip.To], "%s has not arrived", at)
		returned := trip.back != nil && trip.back.partition == at.partition && trip.back.id > at.id
		require.True(j.t, trip.credited && trip.back == nil || !trip.credited && returned, "%s must be either credited or returned", at)
	}
}

// claim is a call that has not committed anything, with the last state that may explain it.
type claim struct {
	*call
	latest marks
	until  int
}

// claims returns those of a partition, by the first state that may explain them.
func (j *judge) claims(partition int) map[int][]claim {
	all := map[int][]claim{}
	for _, c := range j.calls {
		if c.op == opMalformed || c.committed() != nil || j.partitionOf(c.request) != partition {
			continue
		}

		latest := j.latest(c)
		from, until := c.known[partition], latest[partition]
		switch {
		case c.op == getEntry || c.op == getTransfer:
			from, until = j.end[partition], j.end[partition]
		case c.reads():
			from = -1
			if c.atLeast != nil {
				from = c.atLeast.id
			}
			if c.got.AsOf != nil {
				require.True(j.t, from <= c.got.AsOf.id && c.got.AsOf.id <= until, "want as_of from %d to %d: %s", from, until, c)
				from, until = c.got.AsOf.id, c.got.AsOf.id
			}
		}
		require.LessOrEqual(j.t, from, until, "%s", c)
		all[from] = append(all[from], claim{c, latest, until})
	}
	return all
}

func (j *judge) partitionOf(r request) int {
	switch r.op {
	case opReverse, getEntry, getTransfer:
		return r.entry.partition
	case opEntry:
		return j.homes[r.Legs[0].Account]
	default:
		return j.homes[cmp.Or(r.account, r.From)]
	}
}

// latest returns how far the log can have been at the end of a call: up to the first entry that was asked for later.
func (j *judge) latest(c *call) marks {
	latest := c.known
	for p := range latest {
		for latest[p] < j.end[p] {
			next := j.named[position{p, latest[p] + 1}]
			if next != nil && j.asked[identity(next[0].request)].After(c.ended) {
				break
			}
			latest[p]++
		}
	}
	return latest
}

func (j *judge) replay(partition int) {
	b := &books{partition: partition, homes: j.homes, journeys: j.journeys, accounts: map[int64]*account{}, keys: map[string]string{}}
	claims := j.claims(partition)
	var open []claim
	for id := -1; id <= j.end[partition]; id++ {
		if id >= 0 {
			j.advance(b, position{partition, id})
		}
		open = slices.DeleteFunc(append(open, claims[id]...), func(c claim) bool { return j.explains(b, c) })
	}

	for _, e := range b.entries {
		j.count(e.kind)
		for _, p := range e.postings {
			j.turnover[posting{Account: p.Account, Currency: p.Currency, Side: p.Side}] += p.Amount
		}
	}
}

// advance books the next entry of a partition.
func (j *judge) advance(b *books, at position) {
	trip := j.relayed[at]
	switch {
	case trip == nil:
		require.NotEmpty(j.t, j.named[at], "nobody has asked for %s", at)
		j.commit(b, at, j.named[at])
	case *trip.arrival == at:
		b.arrive(trip)
	default:
		b.giveBack(trip)
	}
}

// commit judges the calls that were answered with one entry.
func (j *judge) commit(b *books, at position, calls []*call) {
	first := slices.MinFunc(calls, func(x, y *call) int { return x.ended.Compare(y.ended) })
	sent := j.asked[identity(first.request)]
	require.Equal(j.t, at.partition, j.partitionOf(first.request), "%s", first)
	require.Contains(j.t, outcomes(b, first.request, sent, first, j.latest(first)), done, "the model refuses %s", first)
	j.compareRepeats(at, first, calls)
	j.count(first.op, done)

	if first.op == opCapture {
		h, _ := b.accounts[first.account].hold(first.hold)
		j.count(opCapture, "of all:", first.Amount == h.Amount)
	}
	if placed := first.got.Hold.PlacedAt; first.op == opHold {
		require.WithinRange(j.t, placed, sent, first.ended, "%s", first)
	}

	today := sent.UTC().Format(time.DateOnly)
	if later := first.ended.UTC().Format(time.DateOnly); cmp.Or(first.got.BookedOn, first.got.OpenedOn) == later {
		today = later
	}
	want, status := b.commit(first.request, today, first.got.Hold), http.StatusCreated
	if want.Status == "pending" {
		status = http.StatusAccepted
	}
	require.Equal(j.t, status, first.status, "%s", first)
	j.compare(want, first)
}

func (j *judge) compareRepeats(at position, first *call, calls []*call) {
	fresh := 0
	for _, c := range calls {
		require.Equal(j.t, identity(first.request), identity(c.request), "two requests have got %s", at)
		require.Equal(j.t, fmt.Sprint(first.status, first.body), fmt.Sprint(c.status, c.body), "a repeat has another answer: %s", c)
		if c.outcome == done {
			require.Greater(j.t, at.id, c.known[at.partition], "a repeat lacks Idempotency-Replayed: %s", c)
			fresh++
		} else if c.doubtful {
			j.count("repeat after an unknown outcome")
		}
	}
	require.LessOrEqual(j.t, fresh, 1, "several calls claim to have committed %s", at)

	doubts := func(c *call) bool { return c.doubtful && identity(c.request) == identity(first.request) }
	require.True(j.t, fresh == 1 || slices.ContainsFunc(j.calls, doubts), "a first call has Idempotency-Replayed: %s", first)
}

// outcomes returns what the model allows for a write that was decided between began and the end of a call.
// A hold that has expired in that time may count or not, and so may money that has arrived elsewhere.
func outcomes(b *books, r request, began time.Time, c *call, latest marks) (all []outcome) {
	for _, own := range []time.Time{began, c.ended} {
		all = append(all, b.decide(r, moment{own, began, c.known}), b.decide(r, moment{own, c.ended, latest}))
	}
	return all
}

// explains reports whether the present state explains a claim. It fails the test if no later one can.
func (j *judge) explains(b *books, c claim) bool {
	if c.outcome == done {
		j.compare(j.read(b, c.call), c.call)
		return true
	}

	allowed := []outcome{done}
	switch {
	case !c.reads():
		allowed = outcomes(b, c.request, c.began, c.call, c.latest)
	case c.account != 0 && b.accounts[c.account] == nil:
		allowed = []outcome{notFound}
	}
	if !slices.Contains(allowed, c.outcome) {
		require.Less(j.t, b.last().id, c.until, "no state from %v to %s explains %s; the last one gives %q", c.known, b.last(), c.call, allowed)
		return false
	}

	if _, found := b.accounts[c.account].hold(c.hold); found && c.outcome == noSuchHold {
		j.count(c.op, "of an expired hold")
	}
	return true
}

// read returns the model's answer to a read. Where the model allows several, it follows the call.
func (j *judge) read(b *books, c *call) reply {
	if c.op == getBalance || c.op == getStatement {
		require.NotNil(j.t, b.accounts[c.account], "the account is not open yet: %s", c)
	}

	switch c.op {
	case getBalance:
		return b.balance(c.account, c.on, func(h hold) bool {
			shown := slices.ContainsFunc(c.got.Holds, func(got hold) bool { return got.ID == h.ID })
			return h.ExpiresAt.After(c.ended) || shown && h.ExpiresAt.After(c.began)
		})
	case getStatement:
		want := b.statement(c.account)
		for i := range min(len(want.Lines), len(c.got.Lines)) {
			want.Lines[i].Status = j.status(want.Lines[i].Transaction, c.got.Lines[i].Status, c.final)
		}
		return want
	case getTransfer:
		e := b.entries[c.entry.id]
		want := reply{Transfer: &c.entry, note: e.note, payment: e.payment, Status: cmp.Or(j.status(c.entry, c.got.Status, c.final), "completed")}
		if want.Status == "refused" || want.Status == "returned" {
			want.Reason = cmp.Or(c.got.Reason, "any sentence")
		}
		return want
	default:
		e := b.entries[c.entry.id]
		return reply{Entry: &c.entry, Kind: e.kind, note: e.note, Postings: e.byAccount(), ReversedOn: e.reversedOn}
	}
}

// status returns the last status of a transfer between partitions, unless a read that may be behind shows an earlier one.
func (j *judge) status(out position, shown string, final bool) string {
	trip := j.journeys[out]
	if trip == nil {
		return ""
	}
	steps := []string{"pending", "refused", "returned"}
	if trip.credited {
		steps = []string{"pending", "credited"}
	}
	if !final && slices.Contains(steps, shown) {
		return shown
	}
	return steps[len(steps)-1]
}

func (j *judge) compare(want reply, c *call) {
	if expected, got := asJSON(want), asJSON(c.got); expected != got {
		require.JSONEq(j.t, expected, got, "%s at the instance on %s", c.request, c.instance)
	}
}
