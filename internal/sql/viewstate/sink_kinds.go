package viewstate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// A batch of a sink stores the first transaction with locks of each kind that has no rule, even if the file ignores
// that kind. It also adds to a count of the transactions that it has judged so. The marks tell what that count
// should be: see [Coverage.Passed]. It stays behind if anything else moves a mark, such as an earlier release of
// Waltz. The sink then searches the log, and stores which difference that search has made up for.

// The facts of a sink. Their names begin with "sink:".
const (
	// covered has the [Coverage] of the process that started last, as JSON. Its header is 0.
	covered Fact = "sink: coverage"
	// Counted has the count of a partition. Its column header holds the partition's number.
	Counted Fact = "sink: counted"
	// searched has the [searchState] of a partition, whose number is in the same column.
	searched Fact = "sink: searched"
)

// SkippedIn returns the fact that a sink has passed a kind with locks in a partition. Its detail is a [SkippedKind].
func SkippedIn(p txn.Partition) Fact { return Fact(fmt.Sprint("sink: in ", int(p))) }

// SkippedMax limits the skipped kinds of a view, or of a sink's partition, because some programs use headers as plain numbers.
const SkippedMax = 2000

// SkippedKind is the first transaction with locks, in its partition, of a kind that a sink does not cover.
type SkippedKind struct {
	Kind      string        `json:"kind"` // its name, or else its header; a sink file takes both
	Header    txn.Header    `json:"header"`
	Partition txn.Partition `json:"partition"`
	ID        txn.ID        `json:"id"`
	Time      time.Time     `json:"time"`
}

// AddSkip adds the fact [SkippedIn]. It has the kind's name, for readers without the log.
func (k KindFacts) AddSkip(first SkippedKind, names map[txn.Header]string) {
	first.Kind = cmp.Or(names[first.Header], first.Kind, strconv.Itoa(int(first.Header)))
	k.put(first.Header, SkippedIn(first.Partition), first)
}

func (k KindFacts) put(h txn.Header, f Fact, value any) {
	text, _ := json.Marshal(value) // it consists of strings and numbers
	k[KindFact{h, f}] = string(text)
}

// decoded returns the detail of a fact, or the zero value if there is none.
func decoded[T any](k KindFacts, h txn.Header, f Fact) (value T) {
	_ = json.Unmarshal([]byte(k[KindFact{h, f}]), &value) // it fails if there is no such fact
	return value
}

// Coverage says which kinds of transactions a sink file accounts for.
type Coverage struct {
	Fingerprint string       `json:"fingerprint"`  // of the file's rules
	Ruled       []txn.Header `json:"ruled"`        // have a rule; nil means all
	Kinds       []txn.Header `json:"kinds"`        // have a rule, or are ignored; nil means all
	Prefixes    txn.Prefixes `json:"prefixes"`     // the kinds whose names begin so are ignored, too
	ReadsOthers bool         `json:"reads_others"` // the marks may count transactions without a rule as applied
	// Created is when the version was created, in Unix milliseconds. It tells the version's facts from those that a
	// dropped one with the same number has left behind. Only a running sink sets it.
	Created int64 `json:"created"`
}

// Passed returns how many of some transactions may have had no rule. applied of them count as applied.
func (c *Coverage) Passed(transactions, applied int64) int64 {
	switch {
	case c.Ruled == nil:
		return 0
	case c.ReadsOthers:
		return transactions
	}
	return transactions - applied
}

func (c *Coverage) covers(k SkippedKind) bool {
	return slices.Contains(c.Kinds, k.Header) || c.Prefixes.Match(k.Kind)
}

// Enter stores the coverage of a sink that starts, and begins the counts. It is for [Store.EditKindFacts].
func (c *Coverage) Enter(facts KindFacts, marks []Mark) {
	if decoded[Coverage](facts, 0, covered).Created != c.Created {
		clear(facts)
	}
	facts.put(0, covered, c)
	for _, m := range marks {
		count := KindFact{txn.Header(m.Partition), Counted}
		facts[count] = cmp.Or(facts[count], "0")
	}
}

// Reenter is like [Coverage.Enter] for a sink that runs. It only replaces what a failover has lost.
func (c *Coverage) Reenter(facts KindFacts, marks []Mark) {
	if !facts.Has(0, covered) {
		c.Enter(facts, marks)
	}
}

// SkipRecord has the kinds with locks that a version of a sink has passed without a rule.
type SkipRecord struct {
	Partitions []*Skips
	coverage   *Coverage
	readable   bool
}

// Skips is the part of a [SkipRecord] for one partition.
type Skips struct {
	Mark
	Complete bool   // no search is needed up to the mark
	Next     txn.ID // where the search continues

	kinds     map[txn.Header]SkippedKind
	void      []txn.Header // stored kinds whose transactions have become void
	uncounted int64
	state     searchState // as it is stored
}

// searchState is the detail of the fact searched.
type searchState struct {
	Next      txn.ID `json:"next"`      // the record has the kinds of all earlier transactions
	Partial   bool   `json:"partial"`   // the search has not reached the mark
	Uncounted int64  `json:"uncounted"` // what the count lacked at that mark
}

// SkipRecord reads the record of a sink's version. It needs no snapshot. c is the coverage of a file with that
// version's rules, or nil for the stored one.
func (s Store) SkipRecord(ctx context.Context, v View, c *Coverage) (*SkipRecord, error) {
	readable, err := s.HasViewKinds(ctx)
	if err != nil {
		return nil, err
	}
	partitions, counts, created, err := s.countedMarks(ctx, v, readable)
	if err != nil {
		return nil, err
	}

	var facts KindFacts
	if readable { // after the marks, so that they have the kinds of all batches up to those
		if facts, err = s.KindFacts(ctx, v); err != nil {
			return nil, err
		}
	}
	stored := decoded[*Coverage](facts, 0, covered)
	if stored == nil || stored.Created != created {
		stored, facts, counts = cmp.Or(c, new(Coverage)), nil, nil
	}

	voids, err := s.skippedAsVoid(ctx, v)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		p.uncounted = stored.Passed(int64(p.HighWaterMark)+1, p.Applied) - counts[p.Partition]
		p.load(facts, voids[p.Partition])
	}

	r := &SkipRecord{partitions, cmp.Or(c, stored), readable}
	if len(r.Incomplete()) == 0 && facts != nil {
		return r, nil
	}
	return r, s.addCheckpoints(ctx, partitions, voids)
}

// countedMarks reads the marks and their counts in one query, and when the version was created.
func (s Store) countedMarks(ctx context.Context, v View, hasCounts bool) (all []*Skips, _ map[txn.Partition]int64, created int64, _ error) {
	count := "NULL"
	if hasCounts {
		count = fmt.Sprintf("(SELECT detail FROM waltz_view_kinds%s AND header = m.{partition} AND fact = '%s')", ofView(s.dialect, v), Counted)
	}
	query := `SELECT m.{partition}, m.high_water_mark, m.applied, m.log_id, s.created_at, coalesce(` + count + `, '0')
		FROM waltz_sinks s JOIN waltz_high_water_marks m ON m.name = s.name AND m.version = s.version
		WHERE s.name = ? AND s.version = ? AND m.log_id <> ? ORDER BY 1`

	counts := map[txn.Partition]int64{}
	m := Mark{View: v}
	var counted int64
	into := []any{&m.Partition, &m.HighWaterMark, &m.Applied, &m.LogID, &created, &counted}
	err := s.each(ctx, MarksTable, query, []any{v.Name, v.Version, Placeholder}, into, func() {
		all = append(all, &Skips{Mark: m, kinds: map[txn.Header]SkippedKind{}})
		counts[m.Partition] = counted
	})
	return all, counts, created, err
}

func (p *Skips) load(facts KindFacts, voids []txn.ID) {
	p.state = decoded[searchState](facts, txn.Header(p.Partition), searched)
	p.Next = p.state.Next
	p.Complete = !p.state.Partial && p.state.Uncounted == p.uncounted
	if p.Complete {
		p.Next = p.HighWaterMark + 1
	}

	for _, h := range facts.With(SkippedIn(p.Partition)) {
		first := decoded[SkippedKind](facts, h, SkippedIn(p.Partition))
		if slices.Contains(voids, first.ID) { // a later transaction may have the same kind
			p.void = append(p.void, h)
			p.Next = min(p.Next, first.ID+1)
			p.Complete = false
		} else {
			p.Add(first)
		}
	}
}

// addCheckpoints adds what an earlier release of Waltz has found.
func (s Store) addCheckpoints(ctx context.Context, partitions []*Skips, voids map[txn.Partition][]txn.ID) error {
	if len(partitions) == 0 {
		return nil
	}
	all, err := s.checkpointKinds(ctx, partitions[0].View, partitions[0].LogID)
	for _, first := range all {
		i := slices.IndexFunc(partitions, func(p *Skips) bool { return p.Partition == first.Partition && p.HighWaterMark >= first.ID })
		if i >= 0 && !slices.Contains(voids[first.Partition], first.ID) {
			partitions[i].Add(first)
		}
	}
	return err
}

// Add notes a transaction, unless its kind has an earlier one.
func (p *Skips) Add(k SkippedKind) {
	if known, has := p.kinds[k.Header]; has && k.ID < known.ID || !has && len(p.kinds) < SkippedMax {
		p.kinds[k.Header] = k
	}
}

// Store adds the results of a search that has come up to Next, unless another search was faster. It is for
// [Store.EditKindFacts].
func (p *Skips) Store(facts KindFacts, names map[txn.Header]string) {
	if decoded[searchState](facts, txn.Header(p.Partition), searched) != p.state {
		return
	}
	for _, h := range p.void {
		delete(facts, KindFact{h, SkippedIn(p.Partition)})
	}
	for _, first := range p.kinds {
		facts.AddSkip(first, names)
	}

	// Until this commits, the batches take the kind of a void transaction for stored. So another search must follow.
	partial := p.Next <= p.HighWaterMark || len(p.void) > 0
	facts.put(txn.Header(p.Partition), searched, searchState{p.Next, partial, p.uncounted})
}

// Incomplete returns the partitions that need a search.
func (r *SkipRecord) Incomplete() []*Skips {
	return slices.DeleteFunc(slices.Clone(r.Partitions), func(p *Skips) bool { return p.Complete })
}

// Gap says why the record may lack kinds, or returns "".
func (r *SkipRecord) Gap() string {
	for _, p := range r.Partitions {
		if len(p.kinds) >= SkippedMax {
			return fmt.Sprintf("partition %d has %d kinds with locks and without a rule, and the sink records no more", p.Partition, SkippedMax)
		}
		if !p.Complete && !r.readable {
			return ViewKindsTable + " is missing, or this user may not read it: start the sink with this release of Waltz, and grant SELECT on that table"
		}
		if !p.Complete {
			return fmt.Sprintf("the sink has yet to search partition %d from transaction %d on, which it does while it runs with this release of Waltz", p.Partition, p.Next)
		}
	}
	return ""
}

// Uncovered returns the first transaction of each kind that the sink does not ignore, with the oldest first. names
// returns the log's names of kinds, which a writer may have declared since. It is called at most once.
func (r *SkipRecord) Uncovered(names func() map[txn.Header]string) (uncovered []SkippedKind) {
	var all []SkippedKind
	for _, p := range r.Partitions {
		all = slices.AppendSeq(all, maps.Values(p.kinds))
	}
	slices.SortFunc(all, func(a, b SkippedKind) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.ID, b.ID))
	})

	names = sync.OnceValue(names)
	seen := map[txn.Header]bool{}
	for _, first := range all {
		if seen[first.Header] || r.coverage.covers(first) {
			continue
		}
		seen[first.Header] = true
		first.Kind = cmp.Or(names()[first.Header], first.Kind)
		if !r.coverage.covers(first) {
			uncovered = append(uncovered, first)
		}
	}
	return uncovered
}
