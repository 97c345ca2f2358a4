package replay

import (
	"context"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Entries compares the entries of an index with those that its function gives for the stored rows.
type Entries struct {
	Index   *model.Index
	Found   int64
	Missing int64
	Surplus int64

	swept    bool             // the fill of the index has left no superfluous entries
	expected [][]schema.Value // keys of the entries that are not looked up yet
}

func completeIndexes(t *model.Table, r *registry.Record) (all []*Entries) {
	for _, ix := range t.Lookups {
		if recorded := ix.Recorded(); r.Complete(recorded) {
			all = append(all, &Entries{Index: ix, swept: r.Progress(recorded.Name).Swept})
		}
	}
	return all
}

func (e *Entries) expect(key string, row rowtype.Row) {
	if entry, _ := e.Index.Entry(key, row); entry.Member() { // a row that fails is no member
		e.expected = append(e.expected, index.Of(&entry, key).Cells())
	}
}

func (e *Entries) lookUp(ctx context.Context, v model.View) error {
	keys := e.expected
	e.expected = nil
	e.Missing += int64(len(keys))
	return index.Table(v.Dialect).Load(ctx, v.Conn(), keys, func([]schema.Value) error {
		e.Missing--
		e.Found++
		return nil
	})
}

// countSurplus counts the entries that no row has expected.
func (p *pass) countSurplus(ctx context.Context, v model.View, indexes []*Entries) error {
	if len(indexes) == 0 {
		return nil
	}
	stored := map[int32]int64{}
	count := func(cells []schema.Value) {
		entry, _ := index.OfCells(cells) // a damaged entry belongs to no index
		stored[entry.Index]++
	}
	progress := &Progress{Logger: p.Scan.Logger, Doing: "counting the entries of indexes", Total: indexes[0].Found * int64(len(indexes))}
	if err := scanTable(ctx, v, index.Table(v.Dialect), count, nil, progress); err != nil {
		return err
	}
	for _, e := range indexes {
		if e.swept {
			e.Surplus = stored[e.Index.ID] - e.Found
		}
	}
	return nil
}
