// Package commute finds followed transactions whose order matters, although they come from different
// partitions. Such transactions have no order, so each rebuild could give other rows.
//
// A [Checker] reads no database. It applies the transactions that it is shown to rows of its own,
// which begin as missing. If two consecutive changes of a row come from different partitions, it
// also applies them the other way round, and compares the results.
package commute

import (
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// bytesMax limits the rows and the transactions that a Checker keeps. Then it begins again.
const bytesMax = 1 << 20

// overhead is roughly what a change costs, without its rows and its transaction's data.
const overhead = 512

// Checker checks a sequence of transactions. The zero value is ready, and Check may be called
// concurrently.
type Checker struct {
	mu    sync.Mutex
	last  map[model.RowID]*change
	bytes int
}

// change is what one transaction has done to one row.
type change struct {
	partition     waltz.Partition
	kind          *model.Kind
	writes        []*model.Write
	before, after rowtype.Row
	bytes         int
}

func (c *change) apply(row rowtype.Row) (_ rowtype.Row, err error) {
	for _, w := range c.writes {
		if row, err = w.Apply(row); err != nil {
			break
		}
	}
	return row, err
}

// Conflict says that the order of two transactions matters for a row.
type Conflict struct {
	First, Second *model.Kind
	Row           model.Use
}

func (c *Conflict) Error() string {
	return fmt.Sprintf("transactions of the kinds %q and %q come from different partitions, and %s depends on their order, which may differ in a rebuild: %s", c.First.Name, c.Second.Name, &c.Row, Remedy)
}

// Remedy says what to do about a [Conflict].
const Remedy = "change shared rows with Upsert, in a way that commutes, such as a sum of integers or a maximum"

// Check takes the next transaction, whose data has some size. It returns nil if that commutes with
// the last change of each of its rows.
func (c *Checker) Check(p waltz.Partition, t *model.Parsed, size int) (found *Conflict) {
	changes := map[model.RowID]*change{}
	var rows []*model.Use
	writes := t.Followed()
	for i := range writes {
		w := &writes[i]
		if changes[w.ID()] == nil {
			changes[w.ID()] = &change{partition: p, kind: t.Kind}
			rows = append(rows, &w.Use)
		}
		changes[w.ID()].writes = append(changes[w.ID()].writes, w)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || c.bytes > bytesMax {
		c.last = map[model.RowID]*change{}
		c.bytes = 0
	}
	for _, u := range rows {
		next := changes[u.ID()]
		last := c.last[u.ID()]
		if c.addLocked(u.ID(), next, size) && found == nil && !commute(last, next) {
			found = &Conflict{First: last.kind, Second: next.kind, Row: *u}
		}
	}
	return found
}

// addLocked applies a change to its row. It reports whether that has succeeded. It may fail only
// because the Checker has missed the row's past.
func (c *Checker) addLocked(id model.RowID, next *change, size int) bool {
	last := c.last[id]
	if last != nil {
		next.before = last.after
	}
	var err error
	if next.after, err = next.apply(next.before); err != nil {
		return false
	}
	if last != nil {
		c.bytes -= last.bytes
	}
	next.bytes = overhead + size + len(next.before) + len(next.after)
	c.bytes += next.bytes
	c.last[id] = next
	return true
}

// commute reports whether two consecutive changes have an order, or need none. first may be nil.
func commute(first, second *change) bool {
	if first == nil || first.partition == second.partition {
		return true
	}
	row, err := second.apply(first.before)
	if err == nil {
		row, err = first.apply(row)
	}
	return err == nil && row == second.after
}
