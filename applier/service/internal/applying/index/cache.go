package index

import (
	"context"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// Cache lets decisions read indexes through the memory of a service. It keeps nothing itself.
type Cache struct {
	heads memory.Entity[model.View, int64, *head] // by the hash of a value's lock
	// floors has, for each table, the mark that a head must have. That is at or after the last
	// transaction that has changed the table without the locks of its indexes.
	floors memory.Entity[model.View, string, waltz.ID]
}

// head is the first entries under one hash, with what has happened since they were read. Nobody changes it.
type head struct {
	mark     waltz.ID // of the tables that had the entries
	entries  []Stored
	complete bool // the tables had no others

	edits *edit // the transactions after mark that have taken the lock, the last one first
	count int   // of those
	bytes int
}

// edit is a transaction that has taken a lock, with its writes to tables that have indexes.
type edit struct {
	writes []write
	before *edit
}

type write struct {
	table *model.Table
	key   string
	Written
}

const (
	// headMax is how many entries a head has at most. It is above editsMax, so that a group which is used as
	// a queue is read again before its head is used up.
	headMax = 64
	// editsMax is how many transactions a reader lays over a head before it prefers to read it again.
	editsMax = 32
	// overhead is roughly the size of a head, an entry, an edit or a write, without its strings.
	overhead = 64
)

// NewCache returns a cache.
func NewCache() *Cache {
	return &Cache{
		heads:  memory.NewEntity("index", loadHeads).InBulk().Immutable(func(h *head) int { return h.bytes }),
		floors: memory.NewEntity("indexes of", loadFloors).InBulk().Immutable(func(waltz.ID) int { return 8 }),
	}
}

func loadHeads(ctx context.Context, v model.View, hashes []int64) (map[int64]*head, error) {
	spans := make([]Span, len(hashes))
	for i, hash := range hashes {
		spans[i] = All(uint64(hash))
	}
	found, err := Load(ctx, v, spans, headMax)
	heads := make(map[int64]*head, len(hashes))
	for _, hash := range hashes {
		h := &head{mark: memory.Mark(ctx), entries: found[uint64(hash)], bytes: overhead}
		h.complete = len(h.entries) < headMax
		for _, e := range h.entries {
			h.bytes += overhead + len(e.Position) + len(e.Key)
		}
		heads[hash] = h
	}
	return heads, err
}

func loadFloors(ctx context.Context, _ model.View, tables []string) (map[string]waltz.ID, error) {
	floors := make(map[string]waltz.ID, len(tables))
	for _, name := range tables {
		floors[name] = memory.Mark(ctx)
	}
	return floors, nil
}

// Commit describes a committed transaction that changes a table with indexes.
type Commit struct {
	*model.Transaction
	Hashes  []uint64 // of the locks that may be those of indexes
	Certain bool     // its writes can't fail
}

// Changes appends how a transaction changes the cache.
func (c *Cache) Changes(to []memory.Change, t *Commit) []memory.Change {
	var writes []write
	var last *model.Table
	bytes := overhead
	for i := range t.Locked() {
		w := &t.Writes[i]
		table := w.Of.Table
		if len(table.Lookups) == 0 {
			continue
		}
		row, known := w.Result()
		writes = append(writes, write{table, w.Key, Written{row, known}})
		bytes += overhead + len(w.Key) + len(row)
		if table != last && !t.lockedAll(table) {
			id := t.Committed.ID
			to = append(to, c.floors.Becomes(table.Name, func(waltz.ID) waltz.ID { return id }))
		}
		last = table
	}
	if !t.Certain {
		return c.uncertain(to, t, writes)
	}
	next := func(old *head) *head {
		h := *old
		h.edits = &edit{writes, old.edits}
		h.count++
		h.bytes += bytes
		return &h
	}
	for _, hash := range t.Hashes {
		to = append(to, c.heads.Becomes(int64(hash), next))
	}
	return to
}

// lockedAll reports whether the memory learns by its locks what the transaction does to a table's indexes.
func (t *Commit) lockedAll(table *model.Table) bool {
	if t.Committed.Stamp == 0 { // a dead letter: if it is ever applied, the memory forgets everything
		return true
	}
	for _, ix := range table.Lookups {
		if !t.MustLock(ix) {
			return false
		}
	}
	return true
}

// uncertain appends the changes of a transaction whose outcome only the tables know. If it becomes a
// dead letter, they block the values that it is known to write, even if it lacks their locks.
func (c *Cache) uncertain(to []memory.Change, t *Commit, writes []write) []memory.Change {
	for _, hash := range t.Hashes {
		to = append(to, c.heads.Changed(int64(hash)))
	}
	for _, w := range writes {
		for _, ix := range w.table.Lookups {
			if e, _ := ix.Entry(w.key, w.Written.of(ix)); e.Member() {
				to = append(to, c.heads.Changed(int64(e.Lock.Hash())))
			}
		}
	}
	return to
}

// Written is what a write has made of a row.
type Written struct {
	Row   rowtype.Row
	Known bool // otherwise the row exists, and depends on its old value
}

// tells reports whether the write alone tells the row's entry in an index.
func (w Written) tells(ix *model.Index) bool { return w.Known || ix.ByKey }

// of returns a row that has the same entry in an index, or a missing one if the write does not tell.
func (w Written) of(ix *model.Index) rowtype.Row {
	if !w.Known && ix.ByKey {
		return model.Unread
	}
	return w.Row
}
