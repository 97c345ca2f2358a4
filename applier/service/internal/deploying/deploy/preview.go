package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// Preview is a start that only reads.
type Preview struct {
	Site          // without DB, Tables and CheckIndexes
	Versions      *survey.Survey
	NextVersion   int // for the remedies
	Found         *findings.List
	OtherDatabase string // see registry.Program
	// Thorough adds what a start does by itself before it changes anything: the replay for added columns, and the
	// warnings that it logs.
	Thorough bool
	// Saw gets the transactions that the replay reads, so that other checks need not read them again.
	Saw func(*waltz.Committed)
}

// previewOn returns a deployment on a version that shares no state with the instance.
func (m *Metadata) previewOn(v *survey.Version, p *Preview) *deployment {
	d := &deployment{Metadata: New(m.Options), Site: p.Site, preview: p}
	d.DB = v.DB
	d.declared.NextVersion = p.NextVersion
	d.declared.OtherDatabase = p.OtherDatabase
	d.markOf = func(_ context.Context, n waltz.Partition) (waltz.ID, error) { return v.Marks[n], nil }
	d.past = d.newPast()
	return d
}

// Preview records what [Metadata.Start] would do, and why it would refuse the program. It writes nothing. A later
// start continues the searches in the log where they have ended. changes reports whether the start needs the
// privilege to create or change tables.
func (m *Metadata) Preview(ctx context.Context, v Preview) (changes bool, _ error) {
	m.declared.NextVersion = v.NextVersion
	m.declared.OtherDatabase = v.OtherDatabase
	d := m.previewOn(v.Versions.Own, &v)
	d.past.searches = m.searches
	defer d.added.close()
	missing, err := d.previewSchema(ctx)
	if err != nil {
		return missing, v.Found.Collect(err)
	}
	if err := d.inspectTables(ctx); err != nil {
		return false, err
	}
	p, refusals := d.plan(ctx, sqltable.Standard(d.DB))
	if err := v.Found.Collect(refusals); err != nil || p.record.Version != d.Version {
		return false, err
	}
	if d.DB != nil {
		refusals = errors.Join(refusals, d.check(ctx, &p), d.checkOldRows(ctx, p))
	}
	fromNowOn := slices.ContainsFunc(m.Program.Kinds, func(k *model.Kind) bool { return k.FromNowOn })
	fills := slices.ContainsFunc(m.Program.Indexes(), func(ix *model.Index) bool { return !p.record.Complete(ix.Recorded()) })
	mayLockOut := fromNowOn && fills
	if refusals == nil && (v.Thorough || mayLockOut) {
		refusals = d.checkColumns(ctx, p.record)
		m.FirstUses = d.firstUses()
	}
	if err := errors.Join(v.Found.Collect(refusals), d.checkRenamedElsewhere(ctx)); err != nil {
		return false, err
	}
	for _, w := range d.warningsOf(p) {
		if w.Level == findings.Refusal {
			v.Found.Refuse(w.Part, w.Name, errors.New(w.Text))
		} else if v.Thorough {
			v.Found.Add(w.Level, w.Part, w.Name, w.Text)
		}
	}
	d.describe(p)
	return missing || d.changesTables(p), nil
}

// previewSchema reports whether tables of services are missing.
func (d *deployment) previewSchema(ctx context.Context) (missing bool, _ error) {
	for _, table := range d.usedTables() {
		exists, err := d.exists(ctx, table)
		if err != nil {
			return false, err
		}
		missing = missing || !exists
		if !exists {
			continue
		}
		readable, err := d.catalog().Readable(ctx, table)
		if err != nil {
			return false, err
		}
		if !readable {
			return missing, findings.About(findings.Service, d.Service, fmt.Errorf("open the table %s: permission denied; %w", table, ErrNeedsOwner))
		}
	}
	return missing, nil
}

// exists reports whether the database exists, and has a table.
func (d *deployment) exists(ctx context.Context, table string) (bool, error) {
	if d.DB == nil {
		return false, nil
	}
	return d.catalog().Exists(ctx, table)
}

// migrated reports whether some of Waltz's tables can be read. A start has made sure of that. A preview asks until
// they exist, because another instance may create them at any moment.
func (d *deployment) migrated(ctx context.Context, tables ...string) (bool, error) {
	for _, table := range tables {
		if d.preview == nil || slices.Contains(d.existing, table) {
			continue
		}
		if exists, err := d.exists(ctx, table); err != nil || !exists {
			return false, err
		}
		d.existing = append(d.existing, table)
	}
	return true, nil
}

// CompareWith records why the program could not build its tables from the transactions that another version has,
// or could not decide beside that version. It writes nothing.
//
// A higher Version is judged by the metadata. Otherwise, a refusal needs a transaction at which the instance
// would stop.
func (m *Metadata) CompareWith(ctx context.Context, other *survey.Version, v Preview) error {
	d := m.previewOn(other, &v)
	record, err := registry.Parse(other.Record.String())
	if err != nil {
		return err
	}
	applied, err := d.past.readMarks(ctx)
	if err != nil {
		return err
	}
	var failed error
	kinds, objections := record.CheckSuccessor(d.declared, d.past.answering(ctx, registry.Start{Applied: applied}, &failed))
	if failed != nil {
		return failed
	}
	if d.Version <= other.Number {
		for _, h := range kinds {
			if err := d.refuseAtStop(ctx, h, record.Kinds[h].Name); err != nil {
				return err
			}
		}
		return nil
	}
	all, err := findings.Split(objections)
	for _, one := range all {
		v.Found.Refuse(one.Part, one.Name, errors.New(one.Text))
	}
	return err
}

// refuseAtStop refuses the program if it would stop at a transaction of a kind that its tables have yet to apply.
func (d *deployment) refuseAtStop(ctx context.Context, h waltz.Header, name string) error {
	s := &search{next: xslices.Map(d.preview.Versions.Own.Marks, func(mark waltz.ID) waltz.ID { return mark + 1 })}
	return d.past.resume(ctx, s, h, func(c *waltz.Committed) (bool, error) {
		_, err := d.Understand(*c)
		reason, stops := errors.AsType[*model.Stop](err)
		if !stops {
			return false, context.Cause(ctx)
		}

		if isVoid, err := void.Declared(ctx, d.past.log, c); err != nil || isVoid {
			return false, err
		}
		d.preview.Found.Refuse(findings.Kind, name, fmt.Errorf("kind %q, %w", name, reason))
		return true, nil
	})
}
