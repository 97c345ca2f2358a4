package deploy

import (
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Site is where a program starts.
type Site struct {
	DB     *sql.DB
	Log    Log
	Tables Tables
	// OpenFirst opens the database that the options name. That is not DB for a later version.
	OpenFirst func() (*sql.DB, error)
	// Understand reads a transaction. It returns an error if the program must stop before it.
	Understand func(c waltz.Committed) (*model.Transaction, error)
	// Observe shows the decoder a transaction that is not read.
	Observe   func(c *waltz.Committed) error
	Signature model.Signature
	// CheckIndexes returns an error if the indexes of the program don't fit the planned metadata.
	CheckIndexes func(ctx context.Context, planned *registry.Record) error
}

// Log is what a start needs of the log.
type Log interface {
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Fetch(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error)
	Subscribe(ctx context.Context, o waltz.SubscribeOptions) (*waltz.Subscription, error)
}

// Tables is what a start needs of the service's store.
type Tables interface {
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Contended(err error) bool
	Retryable(ctx context.Context, err error) error
}

// deployment is the start of an instance.
type deployment struct {
	*Metadata
	Site
	past   past
	phase  registry.Phase
	markOf func(ctx context.Context, p waltz.Partition) (waltz.ID, error) // of the tables

	preview  *Preview // nil in a real start
	existing []string // the tables of Waltz that a preview has found

	lacks     map[*model.Table]lack
	unchecked []registry.Column // added columns with values, which this start checks for the last time
	excused   []registry.Column // added columns that old transactions of kinds with FromNowOn set
}

// plan is what a start has to do.
type plan struct {
	progress
	applied   bool // the tables have a high-water mark
	noEntries bool // the table for the entries of indexes must be created
	was       string
	record    *registry.Record
	warnings  []findings.Finding
}

// Start checks that the program fits the tables, records what it declares, and creates what is
// missing. Several instances may start at the same time. applied reports whether the tables have had
// any transaction.
func (m *Metadata) Start(ctx context.Context, s Site) (applied bool, _ error) {
	d := &deployment{Metadata: m, Site: s, markOf: s.Tables.HighWaterMark}
	d.past = d.newPast()
	if m.Displaces {
		d.phase = registry.Deferring
	}
	if err := d.openSchema(ctx); err != nil {
		return false, err
	}
	if err := d.planLoading(ctx); err != nil {
		return false, err
	}
	if err := d.inspectTables(ctx); err != nil {
		return false, err
	}
	// This takes no lock, and does the long searches in the log that no preview has done.
	p, err := d.plan(ctx, sqltable.Standard(d.DB))
	if err == nil {
		err = d.check(ctx, &p)
	}
	if err == nil {
		err = d.checkColumns(ctx, p.record)
	}
	if err == nil && s.CheckIndexes != nil {
		err = s.CheckIndexes(ctx, p.record)
	}
	if err != nil {
		return false, err
	}
	for _, w := range d.warningsOf(p) {
		if w.Level != findings.Refusal { // the preview has reported the others
			m.Logger.Warn(w.Text)
		}
	}
	if err := d.carryOut(ctx, p); err != nil {
		return false, err
	}
	d.restoreIndexes(ctx)
	if m.Displaces || len(d.firstUses()) > 0 {
		m.deferred.Store(d)
		return p.applied, nil
	}
	return p.applied, d.finish(ctx)
}

// warningsOf returns the warnings about the program's types, and those of a plan.
func (d *deployment) warningsOf(p plan) (all []findings.Finding) {
	for _, text := range d.Program.Warnings {
		all = append(all, findings.Finding{Level: findings.Warning, Part: findings.Service, Text: text})
	}
	return append(all, p.warnings...)
}

func (p *plan) warn(part findings.Part, name, text string) {
	p.warnings = append(p.warnings, findings.Finding{Level: findings.Warning, Part: part, Name: name, Text: text})
}

// rebuildFor returns a refusal that a new Version ends.
func (d *deployment) rebuildFor(part findings.Part, name string, reason error) error {
	return findings.About(part, name, findings.WithEdit(reason, findings.Edit{Version: d.declared.Next()}))
}

// changesTables reports whether a plan needs the privileges of the tables' owner.
func (d *deployment) changesTables(p plan) bool {
	return p.done < len(d.Statements) || len(d.missingKinds(p.progress)) > 0 || len(d.unmade(p.record)) > 0 || p.noEntries
}

// carryOut changes the metadata and the database as planned.
func (d *deployment) carryOut(ctx context.Context, p plan) error {
	if !d.changesTables(p) {
		_, err := d.commit(ctx, p) // this needs neither the lock of migrations nor the privilege to create tables
		return err
	}
	migrator, err := migrations.New(d.DB, migrations.Dialect(d.Dialect.ID()), migrations.Options{})
	if err != nil {
		return err
	}
	return d.byHand(ctx, migrator.While(ctx, d.change))
}

// plan returns the metadata as it must be for this program, or why the program is refused.
func (d *deployment) plan(ctx context.Context, from sqltable.Conn) (p plan, err error) {
	if p.progress, err = d.readProgress(ctx); err != nil {
		return p, err
	}
	if p.was, err = d.readIfMigrated(ctx, from); err != nil {
		return p, err
	}
	if p.record, err = registry.Parse(p.was); err != nil {
		return p, err
	}
	if p.noEntries, err = d.lacksEntries(ctx); err != nil {
		return p, err
	}
	if p.noEntries {
		p.record.ForgetEntries()
	}
	if p.applied, err = d.past.readMarks(ctx); err != nil {
		return p, err
	}
	d.planServing(ctx, &p)
	p.record.AddPatterns(d.Checked.Patterns...)
	p.record.KindsChecked = d.Checked.KindsChecked
	start := registry.Start{
		Phase: d.phase, Applied: p.applied, Before: d.before(p.progress),
		New: createdBy(d.Dialect, d.Statements[p.done:]), Migrated: len(d.Statements) == 0,
	}
	var failed error
	p.warnings, err = p.record.Admit(d.declared, d.past.answering(ctx, start, &failed))
	if p.record.Version == d.Version {
		err = errors.Join(err, d.planRules(&p))
	}
	return p, errors.Join(failed, p.edited, err)
}

// check looks in the database for what the metadata alone does not show.
func (d *deployment) check(ctx context.Context, p *plan) (err error) {
	if !p.applied && p.done == 0 && len(d.Statements) > 0 {
		err = d.checkRenamed(ctx)
	}
	return errors.Join(err, d.checkTables(ctx, p))
}

// commit stores the metadata of a plan. It makes the plan again while no batch can be applied.
func (d *deployment) commit(ctx context.Context, p plan) (_ plan, err error) {
	if p.record.String() == p.was {
		return p, nil
	}
	err = d.locked(ctx, func(tx sqltable.Conn) error {
		if p, err = d.plan(ctx, tx); err != nil {
			return err
		}
		return d.store(ctx, tx, p.was, p.record.String())
	})
	return p, err
}

// change changes the database. The metadata comes first, so that no older instance passes a new table.
func (d *deployment) change(ctx context.Context) error {
	p, err := d.plan(ctx, sqltable.Standard(d.DB)) // another instance may have done it
	if err == nil {
		p, err = d.commit(ctx, p)
	}
	if err == nil && p.noEntries {
		err = d.makeEntries(ctx)
	}
	if err == nil {
		err = d.makeTables(ctx, p.record)
	}
	if err != nil {
		return err
	}
	if err = d.execute(ctx, p.progress); err == nil || p.was == "" {
		return err
	}
	return errors.Join(err, d.edit(ctx, func(r *registry.Record) error { return r.TakeBack(p.was) }))
}
