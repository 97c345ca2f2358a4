package digests

import (
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/waltz"
)

// Batch has the sums of one SQL transaction. A nil batch wants nothing.
type Batch struct {
	scope   *scope
	parts   []*part
	hashes  bool // some part is hashed
	effects int
	spent   time.Duration
}

// part is the share of a batch in one window.
type part struct {
	id       contract.WindowID
	evidence bool
	coverage uint64
	columns  []uint32 // nil unless the window is hashed
}

// Change is what all writes of one transaction have done to a row.
type Change struct {
	By *model.Transaction
	model.RowID
	Before, After rowtype.Row
}

// Begin returns the batch for some transactions of one partition, or nil if nothing is compared.
func (r *Recorder) Begin(all []*model.Transaction) *Batch {
	s := r.scope.Load()
	retriesLetters := all[0].Committed.Stamp == 0
	if r.off || len(s.columns) == 0 || retriesLetters {
		return nil
	}

	b := &Batch{scope: s}
	var previous contract.WindowID
	for _, t := range all {
		if t.Kind != nil {
			b.effects++
		}
		if id := b.windowOf(t); id != previous {
			previous = id
			r.addPart(b, id)
		}
		if p := b.partOf(t); p != nil {
			p.coverage += identify(&t.Committed)
		}
	}
	return b
}

func (r *Recorder) addPart(b *Batch, id contract.WindowID) {
	if b.scope.tooOld(id) {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	p := &part{id: id, evidence: slices.Contains(b.scope.evidence, id)}
	if p.evidence || r.budget.affords(id.Number) {
		p.columns = make([]uint32, len(b.scope.columns))
		b.hashes = true
	}
	b.parts = append(b.parts, p)
}

func (b *Batch) windowOf(t *model.Transaction) contract.WindowID {
	return contract.WindowAt(t.Committed.Time, b.scope.groups[t.Committed.Partition])
}

// partOf returns nil for a transaction that does not count. A release may compute the transactions of another fence
// differently on purpose, but must show what it makes of the evidence.
func (b *Batch) partOf(t *model.Transaction) *part {
	id := b.windowOf(t)
	for _, p := range b.parts {
		if p.id == id && (p.evidence || t.Fence == b.scope.fence) {
			return p
		}
	}
	return nil
}

// Wants reports whether the batch needs the changes of a table, and so also the rows that blind writes replace.
func (b *Batch) Wants(of *model.Subject) bool {
	return b != nil && b.hashes && b.scope.tables[of] != nil
}

// Written hashes the changes of a batch that has only its commit left. loading is the time that its old rows took.
func (r *Recorder) Written(p waltz.Partition, b *Batch, changes []Change, loading time.Duration) {
	if b != nil {
		began := time.Now()
		for i := range changes {
			b.add(&changes[i])
		}
		b.spent = loading + time.Since(began)
	}
	r.written[p].Store(b)
}

// add hashes only the values that have changed, because another service may write the row for its own columns.
func (b *Batch) add(c *Change) {
	p := b.partOf(c.By)
	if p == nil || p.columns == nil || c.Before == c.After {
		return
	}

	seed := xxh3.HashStringSeed(c.Key, identify(&c.By.Committed))
	before := c.Before.Values(make([]schema.Value, 0, 16))
	after := c.After.Values(make([]schema.Value, 0, 16))
	inserted := c.Before == rowtype.Missing

	for _, column := range b.scope.tables[c.Of] {
		switch i := column.inRow; {
		case c.After == rowtype.Missing:
			p.columns[column.inScope] -= uint32(seed)
		case i < 0 && inserted:
			p.columns[column.inScope] += uint32(seed)
		case i < 0:
		case inserted:
			p.columns[column.inScope] += column.hash(after[i], seed)
		case before[i] != after[i]:
			sum := column.hash(after[i], seed)
			reordered := column.json && len(before[i].Text) == len(after[i].Text) && column.hash(before[i], seed) == sum
			if !reordered {
				p.columns[column.inScope] += sum
			}
		}
	}
}

// identify also tells apart the transactions that have had the same ID, before and after a loss.
func identify(c *waltz.Committed) uint64 {
	request := c.RequestID()
	return xxh3.HashSeed(request[:], uint64(c.ID))
}

func (p *part) sums(s *scope) *contract.Sums {
	all := &contract.Sums{Coverage: p.coverage, Columns: map[string]uint32{}, Layouts: []string{s.name}}
	if p.columns == nil {
		all.Layouts[0] = contract.Unhashed
	}

	for i, sum := range p.columns {
		if sum != 0 {
			all.Columns[s.columns[i]] = sum
		}
	}
	return all
}
