package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// program returns the plan that the database has, or nil. It changes only while all marks of the
// version are locked, so it holds until the caller, who has locked one, commits.
func (l Layout) program(ctx context.Context, c sqltable.Conn) (*upkeep.Program, error) {
	p, err := l.Keeper.Program(ctx, l.Store(), c, ReadStamp(ctx, c, l.Sink.Name, l.Sink.Version))
	if errors.Is(err, upkeep.ErrPlan) {
		text := "the plan of the materialized views in table " + l.Store().Prefix + " is damaged, or comes from a later release: upgrade waltz, or build a new version"
		return nil, applier.WithClass(applier.ClassConfiguration, &codedError{"SINK062", text})
	}
	return p, err
}

// ReadStamp returns a function that reads the stamp of a version's plan, or "" if it has no plan.
func ReadStamp(ctx context.Context, c sqltable.Conn, sink string, version int) func() (string, error) {
	return func() (string, error) {
		fingerprint, err := ReadFingerprint(ctx, c, sink, version)
		_, stamp := viewstate.SplitStamp(fingerprint)
		if !HasPlan(stamp) {
			return "", err
		}
		return stamp, err
	}
}

// ReadFingerprint reads the fingerprint of a version as it is stored, with the stamp.
func ReadFingerprint(ctx context.Context, c sqltable.Conn, sink string, version int) (fingerprint string, err error) {
	query := fmt.Sprintf("SELECT fingerprint FROM waltz_sinks WHERE name = '%s' AND version = %d", sink, version)
	err = sqltable.First(ctx, c, query, &fingerprint)
	return fingerprint, err
}

// viewWork returns the work that some changes mean for the materialized views.
func (b *Batch) viewWork(changes []rules.Change, known map[*rules.View]effects) *upkeep.Batch {
	keys := &upkeep.Changes{Dialect: b.Dialect}
	for _, v := range b.Sink.Views {
		if columns, read := b.views.Reads[b.Table(v)]; read {
			keys.Add(b.Table(v), b.changedRows(v, columnSet(v, columns), changes, known[v]))
		}
	}
	return &upkeep.Batch{Store: b.Store(), Program: b.views, Conn: b.w, Keys: keys, Concurrent: b.Partitions > 1}
}

// changedRows returns the rows that a batch changes in a table. It skips writes that change none of
// some columns.
func (b *Batch) changedRows(v *rules.View, read rules.ColumnSet, changes []rules.Change, upserts effects) upkeep.Rows {
	var rows upkeep.Rows
	for i := range v.Keys {
		rows.Key = append(rows.Key, v.Columns[i].Type)
	}
	byKey := map[string]int{}
	var key []byte
	for i := range changes {
		c := &changes[i]
		if c.View != v || c.Op() == rules.Update && !c.Has.Overlaps(read) {
			continue
		}
		key = appendKey(b.Dialect, key[:0], v, c.Cells)
		effect := upserts[string(key)]
		if effect == keeps {
			continue
		}
		n, known := byKey[string(key)]
		if !known {
			n = len(rows.Changed)
			byKey[string(key)] = n
			rows.Changed = append(rows.Changed, upkeep.Row{Cells: c.Cells, New: c.Op() == rules.Insert || effect == creates})
		}
		rows.Changed[n].Deleted = c.Op() == rules.Delete
	}
	slices.SortFunc(rows.Changed, func(x, y upkeep.Row) int { return compareKeys(v, x.Cells, y.Cells) })
	rows.Has = func(cells []schema.Value) bool {
		key = appendKey(b.Dialect, key[:0], v, cells)
		_, has := byKey[string(key)]
		return has
	}
	return rows
}

// codedError is an error with a code of the manual. Its text has no values of rows.
type codedError struct{ code, text string }

func (e *codedError) Error() string { return e.code + " " + e.text }

// FaultCode implements applier.Coded.
func (e *codedError) FaultCode() (code, text string) { return e.code, e.text }

// StoredPlan returns the plan that the database has, or nil.
func (l Layout) StoredPlan(ctx context.Context, c sqltable.Conn) (*ivm.Plan, error) {
	p, err := l.program(ctx, c)
	if p == nil {
		return nil, err
	}
	return p.Plan, err
}

// HasPlan reports whether a stamp is that of a stored plan.
func HasPlan(stamp string) bool { return stamp != "" && stamp != viewstate.NoPlan }
