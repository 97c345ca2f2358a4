package tables

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Replay computes the rows of a sink from its log, and compares them with those of the tables. Call Add for the
// transactions of one partition after the other, then Compare for each table, and Close in any case. Rows that don't
// fit into its memory go to temporary files.
type Replay struct {
	layout   Layout
	bytesMax int
	tables   []*replayed // in the order of the sink's views
	seed     maphash.Seed
}

// Origin is the transaction that a change comes from.
type Origin struct {
	Partition int32
	ID        int64
	Time      int64 // in microseconds
}

// Failed returns the error for a transaction that the tables have, but that the replay can't apply.
func (o Origin) Failed(err error) error {
	return fmt.Errorf("transaction %d of partition %d, which was applied, can't be applied now: %w", o.ID, o.Partition, err)
}

// NewReplay returns a replay that keeps about bytesMax bytes of rows in memory.
func NewReplay(l Layout, bytesMax int) *Replay {
	r := &Replay{layout: l, bytesMax: bytesMax, seed: maphash.MakeSeed()}
	for _, v := range l.Sink.Views {
		r.tables = append(r.tables, newReplayed(l, v, bytesMax))
	}
	return r
}

func (r *Replay) table(v *rules.View) *replayed {
	return r.tables[slices.Index(r.layout.Sink.Views, v)]
}

// Hash returns a hash of the key of a row.
func (r *Replay) Hash(v *rules.View, cells []rules.Value) uint64 {
	return maphash.Bytes(r.seed, r.table(v).keyOf(cells))
}

// Add adds a change.
func (r *Replay) Add(from Origin, c *rules.Change) error {
	if c.Err != nil {
		return from.Failed(c.Err)
	}
	t := r.table(c.View)
	if c.Op() == rules.Truncate {
		t.epoch++
		return nil
	}
	if c.From != nil {
		c = new(c.Completed(t.current(c.From)))
	}
	if c.Superseded() {
		return nil
	}
	if c.Arrives() {
		c.Arrival.Shared.Store(t.current(c.Cells) != nil)
	}

	if err := t.apply(from, c); err != nil {
		return cmp.Or(t.rows.Err(), from.Failed(err)) // a row that could not be read has seemed to be missing
	}
	return r.shrinkTo(r.bytesMax)
}

// shrinkTo moves the rows of the largest tables to files, until the others fit into some bytes.
func (r *Replay) shrinkTo(bytesMax int) error {
	for r.heldBytes() > bytesMax {
		largest := slices.MaxFunc(r.tables, func(a, b *replayed) int { return cmp.Compare(a.rows.HeldBytes(), b.rows.HeldBytes()) })
		if err := largest.rows.Spill(); err != nil {
			return err
		}
	}
	return nil
}

func (r *Replay) heldBytes() (sum int) {
	for _, t := range r.tables {
		sum += t.rows.HeldBytes()
	}
	return sum
}

// Compare compares the rows of a table with the log. It returns the result, and the number of the table's rows.
func (r *Replay) Compare(ctx context.Context, v *rules.View, stored rowdiff.Stream, progress func(rows int)) (result rowdiff.Result, rows int64, err error) {
	if err := r.shrinkTo(r.bytesMax / 2); err != nil { // the other half is for sorting
		return result, 0, err
	}

	t := r.table(v)
	c := &rowdiff.Comparison{
		Columns: r.layout.described(v).Columns, Keys: v.Keys, Equal: t.equal, ShowValues: true,
		BytesMax: r.bytesMax / 2, Progress: progress,
	}

	got := func(each func(rowdiff.Row) error) error {
		return stored(func(row rowdiff.Row) error { return each(t.withNormalKey(row)) })
	}
	want := func(each func(rowdiff.Row) error) error {
		return t.each(func(row rowdiff.Row, conflict string) error {
			if conflict != "" {
				result.Add(c.Wrong(row, conflict))
			}
			return each(t.withNormalKey(row))
		})
	}
	rows, err = c.Compare(ctx, got, want, result.Add)
	return result, rows, err
}

// Close removes the temporary files.
func (r *Replay) Close() {
	for _, t := range r.tables {
		t.rows.Close()
	}
}
