package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// parts divides a batch where the order of its changes matters to a foreign key. The deletes of a
// part are executed first. If a line has moved to another order, and the old order is then deleted,
// ON DELETE CASCADE would take the line with it. So such a delete begins a new part.
func (b *Batch) parts(ctx context.Context, changes []rules.Change) ([][]rules.Change, error) {
	if !b.External || !slices.ContainsFunc(changes, func(c rules.Change) bool { return c.Op() == rules.Delete }) {
		return [][]rules.Change{changes}, nil
	}
	parents, err := b.parents(ctx)
	if err != nil {
		return nil, fmt.Errorf("look at the foreign keys: %w", err)
	}
	for child, all := range parents {
		if b.views != nil && b.views.Reads[b.Table(child)] != nil { // the key was added while the sink was running
			return nil, applier.WithClass(applier.ClassConfiguration, CascadeError(b.Table(child), b.Table(all[0])))
		}
	}
	var parts [][]rules.Change
	referred, from := map[*rules.View]bool{}, 0
	for i := range changes {
		switch c := &changes[i]; {
		case c.Op() != rules.Delete:
			for _, parent := range parents[c.View] {
				referred[parent] = true
			}
		case referred[c.View]:
			parts, from = append(parts, changes[from:i]), i
			clear(referred)
		}
	}
	return append(parts, changes[from:]), nil
}

// parents returns, for each table, those whose deletes can reach it, also through other tables.
func (b *Batch) parents(ctx context.Context) (map[*rules.View][]*rules.View, error) {
	views, names := map[string]*rules.View{}, make([]string, len(b.Sink.Views))
	for i, v := range b.Sink.Views {
		names[i] = b.Table(v)
		views[names[i]] = v
	}
	parents := map[*rules.View][]*rules.View{}
	err := sqlcatalog.On(b.w, b.Dialect).Cascades(ctx, names, func(child, parent string) {
		if v := views[strings.ToLower(parent)]; v != nil {
			parents[views[child]] = append(parents[views[child]], v)
		}
	})
	for child, all := range parents {
		for i := 0; i < len(all); i++ {
			all = xslices.AppendNew(all, parents[all[i]]...)
		}
		parents[child] = all
	}
	return parents, err
}

// CascadeError refuses a foreign key that would change a table behind its materialized views.
func CascadeError(child, parent string) error {
	return &codedError{code: "SINK042", text: fmt.Sprintf(
		"a delete in %s changes %s by a foreign key, which its materialized views would not see: make that key ON DELETE NO ACTION, and let the rules change the rows", parent, child)}
}
