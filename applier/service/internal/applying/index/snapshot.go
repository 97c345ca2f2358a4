package index

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// Snapshot is the [Source] of one snapshot of the database.
type Snapshot struct {
	View  model.View
	Table *model.Table
	// Load reads rows of a table.
	Load func(ctx context.Context, v model.View, t *model.Table, keys []string) (map[string]rowtype.Row, error)
}

// Entries implements [Source].
func (s Snapshot) Entries(ctx context.Context, span Span, limit int) ([]Stored, bool, error) {
	found, err := Load(ctx, s.View, []Span{span}, limit)
	entries := found[span.Hash]
	return entries, len(entries) == limit, err
}

// Recent implements [Source].
func (Snapshot) Recent() map[string]Written { return nil }

// Rows implements [Source].
func (s Snapshot) Rows(ctx context.Context, keys []string) ([]rowtype.Row, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	distinct := slices.Compact(slices.Sorted(slices.Values(keys))) // a row may have a superfluous entry
	found, err := s.Load(ctx, s.View, s.Table, distinct)
	rows := make([]rowtype.Row, len(keys))
	for i, key := range keys {
		rows[i] = found[key]
	}
	return rows, err
}
