package index

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// Set has the entries of a sandbox, by their hash and in ascending order.
type Set map[uint64][]Stored

// Move changes the entry of a row.
func (s Set) Move(m *model.Move) {
	if m.From.Member() {
		hash := m.From.Lock.Hash()
		if i := search(s[hash], m.From.Position); i < len(s[hash]) && s[hash][i].Key == m.Key {
			s[hash] = slices.Delete(s[hash], i, i+1)
		}
	}
	if m.To.Member() {
		e := Of(&m.To, m.Key)
		s[e.Hash] = slices.Insert(s[e.Hash], search(s[e.Hash], e.Position), e)
	}
}

// Source returns the source for an index of a table.
func (s Set) Source(t *model.Table, rows map[model.RowID]rowtype.Row) Source {
	return setSource{s, t, rows}
}

type setSource struct {
	entries Set
	table   *model.Table
	rows    map[model.RowID]rowtype.Row
}

func (s setSource) Entries(_ context.Context, span Span, limit int) ([]Stored, bool, error) {
	entries, more := span.first(s.entries[span.Hash], limit)
	return entries, more, nil
}

func (setSource) Recent() map[string]Written { return nil }

func (s setSource) Rows(_ context.Context, keys []string) ([]rowtype.Row, error) {
	rows := make([]rowtype.Row, len(keys))
	for i, key := range keys {
		rows[i] = s.rows[model.RowID{Of: &s.table.Subject, Key: key}]
	}
	return rows, nil
}
