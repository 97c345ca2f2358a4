package service

import (
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/rowtype"
	"github.com/waltz-log/waltz/waltz"
)

// written has rows as the last batch of a partition has left them, so that the next one need not read them.
//
// Nobody tells it whether that batch was committed. The row of the high-water mark does: if the next batch begins right after it, and the
// row has counted all its transactions as applied, the tables have exactly these rows, whichever instance has written them.
type written struct {
	after standing
	// When newer is full, it replaces older. So the rows that are used often stay.
	newer, older map[rowID]rowtype.Row
	bytes        int // of newer
}

// standing is where the tables of a partition are.
type standing struct {
	mark           waltz.ID
	applied, epoch int64
}

// writtenShare is the part of Options.MemoryMax that is for written rows.
const writtenShare = 8

// writtenRows has a place for each partition. A batch takes the rows out while it uses them.
type writtenRows struct {
	partitions []atomic.Pointer[written]
	bytesMax   int // for one generation of one partition
}

// take returns the rows that are right for a batch. now is the row of the mark after its compare-and-set.
func (w *writtenRows) take(batch []*decoded, now standing) *written {
	if w.partitions == nil {
		return nil
	}
	first, last := &batch[0].c, &batch[len(batch)-1].c
	rows := w.partitions[first.Partition].Swap(nil)
	if first.Stamp == 0 || last.ID != now.mark || int(last.ID-first.ID) != len(batch)-1 {
		return nil // dead letters are retried, or held
	}
	before := standing{first.ID - 1, now.applied, now.epoch}
	for _, d := range batch {
		if d.kind != nil {
			before.applied--
		}
	}
	if rows == nil || rows.after != before {
		rows = &written{newer: map[rowID]rowtype.Row{}}
	}
	rows.after = now
	return rows
}

// get returns a row, if it is known. w may be nil.
func (w *written) get(id rowID) (row rowtype.Row, known bool) {
	if w == nil {
		return row, false
	}
	if row, known = w.newer[id]; !known {
		row, known = w.older[id]
	}
	return row, known
}

// keep puts the rows back, after a batch has written some. A row that was replaced without being read is not worth a place.
func (w *writtenRows) keep(p waltz.Partition, rows *written, changed []keptRow) {
	if rows == nil {
		return
	}
	const overhead = 96 // of an entry of the map
	for i := range changed {
		r := &changed[i]
		if !r.read {
			continue
		}
		if rows.bytes > w.bytesMax {
			rows.newer, rows.older, rows.bytes = map[rowID]rowtype.Row{}, rows.newer, 0
		}
		if old, has := rows.newer[r.rowID]; has {
			rows.bytes -= overhead + len(r.key) + len(old)
		}
		rows.newer[r.rowID] = r.row
		rows.bytes += overhead + len(r.key) + len(r.row)
	}
	w.partitions[p].Store(rows)
}
