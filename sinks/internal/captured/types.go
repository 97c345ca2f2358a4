package captured

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

func (s *Store) target() sourcetypes.Target {
	return sourcetypes.Target{Dialect: s.dialect, Sink: s.sink}
}

// carry adds the mirrors' column types, which the stored manifest has, to a manifest from the log.
func (s *Store) carry(stored, m *capture.Manifest) *capture.Manifest {
	return s.target().Carry(stored, m)
}

// carryNewest is carry for the successor of the versions in a state.
func (s *Store) carryNewest(ctx context.Context, st *state, m *capture.Manifest) (*capture.Manifest, error) {
	if st.newest() == nil {
		return s.carry(&capture.Manifest{}, m), nil
	}
	v, err := s.load(ctx, st.newest())
	if err != nil {
		return nil, err
	}
	return s.carry(v.catalog, m), nil
}

// addLabels gives the target's enums the labels of some carried columns. A batch allows no DDL, so this uses
// another connection. The batch of the manifest is open meanwhile, so a failover can't lose only the labels.
func (s *Store) addLabels(ctx context.Context, enums []*capture.Column) error {
	if s.dialect != sqldialect.PostgreSQL {
		return nil
	}
	for _, changed := range enums {
		typed, err := s.target().Column(&capture.Table{}, changed)
		if err != nil {
			return err
		}
		if err := sqltable.ExecAll(ctx, s.pool(), typed.Type.Native.Create...); err != nil {
			return fmt.Errorf("add labels to the copy of enum %s: %w", changed.Type.Name, err)
		}
	}
	return nil
}

// changedColumns returns the mirrored columns and the casts whose types in a manifest differ in some way from those that the
// version was loaded with.
func (v *version) changedColumns(m *capture.Manifest, differ func(was, now *capture.Type) bool) (changed []*capture.Column) {
	for _, mirror := range v.Mirrors {
		before, after := tableOf(v.catalog, mirror.Table), tableOf(m, mirror.Table)
		if before == nil || after == nil {
			continue
		}
		for _, c := range mirror.Columns {
			if was, now := before.Numbered(c.Number), after.Numbered(c.Number); was != nil && now != nil && differ(&was.Type, &now.Type) {
				changed = append(changed, now)
			}
		}
	}
	for _, was := range v.catalog.Objects {
		if now := m.Object(was.Written); now != nil && differ(&was.Column.Type, &now.Column.Type) {
			changed = append(changed, &now.Column)
		}
	}
	return changed
}

// relabeled returns the enums of a manifest whose copies may lack labels. If the version has had the manifest
// before, a failover of the target has lost it, and perhaps its labels.
func (v *version) relabeled(m *capture.Manifest) []*capture.Column {
	again := v.Manifest < m.ID && m.ID <= v.Record
	return v.changedColumns(m, func(was, now *capture.Type) bool { return hasNewLabels(was, now) || again && isEnum(was, now) })
}

func isEnum(_, now *capture.Type) bool { return now.Labels != nil }

func hasNewLabels(was, now *capture.Type) bool { return len(now.Labels) > len(was.Labels) }

func comparesOtherwise(was, now *capture.Type) bool { return !now.ComparesLike(was) }

// converts reports whether a column of a table can take the version's values, although it has another type in the target.
func (v *version) converts(table *capture.Table, number int) bool {
	was := tableOf(v.catalog, table.ID).Numbered(number)
	return sourcetypes.Converts(was, table.Numbered(number), slices.Contains(table.Key, number))
}
