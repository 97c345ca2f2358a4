package tables

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Replay computes the rows of a sink from its log, and compares them with those of the tables. Call Add
// for the transactions of one partition after the other, then Compare for each row of the tables, then
// Finish, and Close in any case.
//
// If the rows don't fit into its memory, Replay writes everything to temporary files, by the hash of
// the key. Finish replays one file after the other, each with a Replay of its own.
type Replay struct {
	layout   Layout
	bytesMax int
	result   func(Compared)

	rules     []*rules.Rule // those of the changes so far
	truncates []int         // by table: how many there were so far

	rows  map[string][]*history
	bytes int
	spill *spill // nil as long as the rows are in memory
	key   []byte
	seed  maphash.Seed
}

// Compared is the result for one key. A row that does not exist is nil.
type Compared struct {
	View      *rules.View
	Got, Want []rules.Value // from the table and from the log
	Columns   []int         // those that differ, if both rows exist
	Conflict  string        // says how another partition has reached the row
}

// Origin is the transaction that a change comes from.
type Origin struct {
	Partition int32
	ID        int64
	Time      int64 // in microseconds
}

// history is what the changes have made of a row. In an exclusive table, each partition has its own:
// a change that was applied has found either a row of its partition, or none.
type history struct {
	entry
	view      int
	truncates int       // of the table, before the last change of the row
	since     Origin    // the transaction that has made the row
	last      Origin    // the last one that was for the row
	masses    []float64 // for each sum of floats, the sum of the absolute values
}

// NewReplay returns a replay that keeps about bytesMax bytes of rows in memory. It calls result for each
// key that the tables have or should have.
func NewReplay(l Layout, bytesMax int, result func(Compared)) *Replay {
	return &Replay{
		layout: l, bytesMax: bytesMax, result: result,
		truncates: make([]int, len(l.Sink.Views)), rows: make(map[string][]*history), seed: maphash.MakeSeed(),
	}
}

// part returns an empty replay for some of the records in files.
func (r *Replay) part() *Replay {
	part := NewReplay(r.layout, r.bytesMax, r.result)
	part.rules = r.rules
	part.truncates = r.truncates
	return part
}

// Hash returns a hash of the key of a row.
func (r *Replay) Hash(v *rules.View, cells []rules.Value) uint64 {
	r.key = appendKey(r.layout.Dialect, r.key[:0], v, cells)
	return maphash.Bytes(r.seed, r.key)
}

// Add adds a change.
func (r *Replay) Add(from Origin, c *rules.Change) error {
	if c.Err != nil {
		return from.Failed(c.Err)
	}
	view := slices.Index(r.layout.Sink.Views, c.View)
	if c.Op() == rules.Truncate {
		r.truncates[view]++
		return nil
	}
	if c.From != nil {
		old, err := r.current(view, c.From)
		if err != nil {
			return err
		}
		c = new(c.Completed(old))
	}
	if c.Superseded() {
		return nil
	}
	if c.Arrives() {
		old, err := r.current(view, c.Cells)
		if err != nil {
			return err
		}
		c.Arrival.Shared.Store(old != nil)
	}
	rule := slices.Index(r.rules, c.Rule)
	if rule < 0 {
		rule = len(r.rules)
		r.rules = append(r.rules, c.Rule)
	}
	return r.take(&record{
		Kind: changeRecord, View: view, Rule: rule, Truncates: r.truncates[view],
		Row: Row{c.Cells, c.Has}, Expect: c.Expect, Last: from,
	})
}

// current returns a row as the changes so far have left it, or nil. If the rows are in files, it
// reads one of them.
func (r *Replay) current(view int, cells []rules.Value) ([]rules.Value, error) {
	key := string(r.keyOf(view, cells))
	in := r
	if r.spill != nil {
		in = r.part()
		in.bytesMax = math.MaxInt // it gets only one row
		err := r.spill.scan(r.spill.fileOf([]byte(key)), func(rec *record) error {
			if string(r.keyOf(rec.View, rec.Row.Cells)) != key {
				return nil
			}
			return in.take(rec)
		})
		if err != nil {
			return nil, err
		}
	}
	for _, h := range in.rows[key] {
		if h.truncate(r.truncates[view]); h.exists() {
			return h.Cells, nil
		}
	}
	return nil, nil
}

// keyOf returns the key of a row among those of all tables. It is valid until the next call.
func (r *Replay) keyOf(view int, cells []rules.Value) []byte {
	r.key = appendKey(r.layout.Dialect, binary.AppendUvarint(r.key[:0], uint64(view)), r.layout.Sink.Views[view], cells)
	return r.key
}

// truncate deletes the row if its table has had a truncate since its last change.
func (h *history) truncate(truncates int) {
	if h.truncates < truncates {
		h.truncates = truncates
		h.state = absent
	}
}

// Failed returns the error for a transaction that the tables have, but that the replay can't apply.
func (o Origin) Failed(err error) error {
	return fmt.Errorf("transaction %d of partition %d, which was applied, can't be applied now: %w", o.ID, o.Partition, err)
}

// Compare compares a row of a table with the log, now or in Finish.
func (r *Replay) Compare(v *rules.View, cells []rules.Value) error {
	return r.take(&record{Kind: rowRecord, View: slices.Index(r.layout.Sink.Views, v), Row: Row{Cells: cells}})
}

func (r *Replay) take(rec *record) error {
	v := r.layout.Sink.Views[rec.View]
	r.keyOf(rec.View, rec.Row.Cells)
	if r.spill != nil {
		return r.spill.write(r.key, rec)
	}
	all := r.rows[string(r.key)]
	if rec.Kind == rowRecord {
		delete(r.rows, string(r.key))
		r.judge(v, rec.Row.Cells, all)
		return nil
	}
	if n := len(all); n == 0 || r.layout.Spread(v) == rules.Exclusive && all[n-1].last.Partition != rec.Last.Partition {
		h := &history{entry: entry{Row: Row{Cells: rec.Row.Cells}, state: absent}, view: rec.View}
		all = append(all, h)
		r.rows[string(r.key)], r.bytes = all, r.bytes+len(r.key)+h.size()
	}
	h := all[len(all)-1]
	r.bytes -= h.size()
	if err := h.take(v, r.rules[rec.Rule], rec, r.layout.Dialect); err != nil {
		return rec.Last.Failed(err)
	}
	if r.bytes += h.size(); r.bytes > r.bytesMax && len(r.rows) > 1 {
		return r.overflow()
	}
	return nil
}

func (h *history) take(v *rules.View, rule *rules.Rule, rec *record, d sqldialect.Dialect) error {
	h.truncate(rec.Truncates)
	if h.last = rec.Last; rec.Kind == historyRecord {
		h.entry, h.since, h.masses = entry{Row: rec.Row, state: rec.State}, rec.Since, rec.Masses
		return nil
	}
	if !h.exists() {
		h.since, h.masses = rec.Last, nil
	}
	for i := range v.Columns {
		if c := &v.Columns[i]; c.Role == rules.RoleAdd && c.Type.Kind == schema.Float64 && rec.Row.has(i) {
			if h.masses == nil {
				h.masses = make([]float64, len(v.Columns))
			}
			h.masses[i] += math.Abs(rec.Row.Cells[i].Float())
		}
	}
	h.wraps = true // a batch may have merged away an overflow; the last sum is exact if it fits
	return h.add(&rules.Change{View: v, Rule: rule, Cells: rec.Row.Cells, Has: rec.Row.Has, Expect: rec.Expect}, d)
}

// size returns about how many bytes a history takes, with its place in the map.
func (h *history) size() int {
	n := 264 + 32*len(h.Cells) + 8*len(h.masses)
	for i := range h.Cells {
		n += len(h.Cells[i].Text)
	}
	return n
}

// overflow moves all rows from memory to files.
func (r *Replay) overflow() error {
	r.spill = newSpill()
	for key, all := range r.rows {
		for _, h := range all {
			rec := record{Kind: historyRecord, View: h.view, Truncates: h.truncates, Row: h.Row, State: h.state, Since: h.since, Last: h.last, Masses: h.masses}
			if err := r.spill.write([]byte(key), &rec); err != nil {
				return err
			}
		}
	}
	r.rows = nil
	return nil
}

// rounding is by how much two sums of the same floats may differ, as a part of their absolute values.
// Their order depends on where batches end.
const rounding = 1e-9

// judge reports the result for a key. got is nil if the table has no such row.
func (r *Replay) judge(v *rules.View, got []rules.Value, all []*history) {
	for _, h := range all {
		h.truncate(r.truncates[h.view])
	}
	out := Compared{View: v, Got: got}
	if i := slices.IndexFunc(all, func(h *history) bool { return h.exists() }); i >= 0 {
		h := all[i]
		out.Want = h.Cells
		for _, other := range all {
			if other != h && (other.exists() || other.last.Time > h.since.Time) {
				out.Conflict = fmt.Sprintf("belongs to partition %d, but transaction %d of partition %d is for it, too (%s)",
					h.since.Partition, other.last.ID, other.last.Partition, rules.CodePartition)
			}
		}
		for c := range got {
			rounded := h.masses != nil && h.masses[c] > 0 && math.Abs(got[c].Float()-h.Cells[c].Float()) <= rounding*h.masses[c]
			if !rounded && !equal(r.layout.Dialect, &v.Columns[c].Type, got[c], h.Cells[c]) {
				out.Columns = append(out.Columns, c)
			}
		}
	}
	if out.Got != nil || out.Want != nil {
		r.result(out)
	}
}

// Finish compares the rows that are in files, and reports those that the tables lack. It calls step now
// and then, and ends with its error.
func (r *Replay) Finish(step func() error) error {
	if r.spill == nil {
		for _, key := range slices.Sorted(maps.Keys(r.rows)) {
			all := r.rows[key]
			r.judge(r.layout.Sink.Views[all[0].view], nil, all)
		}
		return nil
	}
	for i := range r.spill.files {
		part := r.part()
		err := r.spill.read(i, func(rec *record) error {
			if err := step(); err != nil {
				return err
			}
			return part.take(rec)
		})
		if err == nil {
			err = part.Finish(step)
		}
		if err = errors.Join(err, part.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Close removes the temporary files.
func (r *Replay) Close() error {
	if r.spill == nil {
		return nil
	}
	return r.spill.close()
}
