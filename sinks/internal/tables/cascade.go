package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// cascading lists a table together with each table whose deletes change its rows, by a foreign key with
// CASCADE, SET NULL or SET DEFAULT.
var cascading = [3]string{
	`SELECT '%[1]s', "table" FROM pragma_foreign_key_list('%[1]s') WHERE on_delete NOT IN ('NO ACTION', 'RESTRICT')`,
	`SELECT '%[1]s', relname::text FROM pg_constraint JOIN pg_class ON pg_class.oid = confrelid
	 WHERE conrelid = to_regclass('%[1]s') AND confdeltype NOT IN ('a', 'r')`,
	`SELECT '%[1]s', referenced_table_name FROM information_schema.referential_constraints
	 WHERE constraint_schema = database() AND table_name = '%[1]s' AND delete_rule NOT IN ('NO ACTION', 'RESTRICT')`,
}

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
			return nil, applier.WithClass(applier.ClassConfiguration, cascadeError(b.Table(child), b.Table(all[0])))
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
	views, queries := map[string]*rules.View{}, make([]string, len(b.Sink.Views))
	for i, v := range b.Sink.Views {
		views[b.Table(v)], queries[i] = v, fmt.Sprintf(cascading[b.Dialect], b.Table(v))
	}
	parents := map[*rules.View][]*rules.View{}
	err := b.w.Query(ctx, strings.Join(queries, " UNION ALL "), nil, func(rows scanner) error {
		for rows.Next() {
			var child, parent string
			if err := rows.Scan(&child, &parent); err != nil {
				return err
			}
			if v := views[strings.ToLower(parent)]; v != nil {
				parents[views[child]] = append(parents[views[child]], v)
			}
		}
		return rows.Err()
	})
	for child, all := range parents {
		for i := 0; i < len(all); i++ {
			for _, above := range parents[all[i]] {
				if !slices.Contains(all, above) {
					all = append(all, above)
				}
			}
		}
		parents[child] = all
	}
	return parents, err
}
