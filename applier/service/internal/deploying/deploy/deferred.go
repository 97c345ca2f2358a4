package deploy

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/nullcheck"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Deferred reports whether the start waits for [Metadata.Complete]. Until then, the instance must not apply any
// transaction, neither to the tables nor to its memory, and the serving release may continue.
func (m *Metadata) Deferred() bool { return m.deferred.Load() != nil }

// Complete ends a deferred start, and stops the releases that lack a table or a column with FromNowOn. It returns a
// *model.Stop if the program no longer fits the tables. After another error, call it again. Calls must not overlap.
func (m *Metadata) Complete(ctx context.Context, db *sql.DB) error {
	d := m.deferred.Load()
	d.DB = db
	d.past = d.newPast()
	d.phase = registry.Completing
	err := d.complete(ctx)
	if refusals, rest := findings.Split(err); len(refusals) > 0 && rest == nil {
		return &model.Stop{Text: err.Error()}
	}
	if err == nil {
		m.deferred.Store(nil)
	}
	return err
}

func (d *deployment) complete(ctx context.Context) error {
	p, err := d.plan(ctx, sqltable.Standard(d.DB))
	if err != nil {
		return err
	}
	for _, t := range d.Program.Tables {
		if !p.record.Tables[t.Name].Made {
			return &model.Stop{Text: fmt.Sprintf("another release has replaced the table %s: start this instance again", t.Name), Outdated: true}
		}
	}
	if err := d.replay(ctx, (*nullcheck.Partition).Follow); err != nil {
		return err
	}
	if _, err := d.commit(ctx, p); err != nil {
		return err
	}
	return d.finish(ctx)
}

// firstUses returns the added columns whose first use is the start itself.
func (d *deployment) firstUses() []registry.Column {
	return slices.DeleteFunc(slices.Clone(d.excused), func(c registry.Column) bool { return slices.Contains(d.unchecked, c) })
}
