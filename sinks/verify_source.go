package sinks

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/crosscheck"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

// attemptsMax is how often a comparison with the source begins, if source or sink change their tables meanwhile.
const attemptsMax = 3

var errDisturbed = errors.New("a table was truncated, altered or replaced during the comparison")

func (src *captureSource) verify(ctx context.Context, _ *waltz.Client, o VerifyOptions, bytesMax int) ([]Verified, error) {
	if o.Sample > 0 {
		return nil, src.requireLog("so all rows are compared with the source: ask for no sample")
	}
	return src.compare(ctx, crosscheck.Options{Progress: o.Progress, BytesMax: bytesMax})
}

// compare compares a captured sink with its source. o needs only Progress, and may have limits.
func (src *captureSource) compare(ctx context.Context, o crosscheck.Options) (all []Verified, err error) {
	if src.postgres == "" {
		return nil, errors.New("the views are compared with the source, but the file does not have its address: give --postgres")
	}
	o.Source, err = pgsource.New(src.postgres, src.name)
	if err != nil {
		return nil, err
	}
	err = src.inStore(func(store *captured.Store, r *registry.Registry) (err error) {
		o.Store = store
		o.Dialect = r.Dialect
		for range attemptsMax {
			all, err = (&sourceVerifier{source: src, registry: r, o: o}).run(ctx)
			if !errors.Is(err, captured.ErrHoldLost) && !errors.Is(err, errDisturbed) {
				return err
			}
		}
		return fmt.Errorf("gave up after %d attempts: %w: verify again later", attemptsMax, err)
	})
	if errors.Is(err, captured.ErrNotRunning) {
		err = fmt.Errorf("%w, so it can't be brought to a position of the source: start waltz sink run, and verify while that runs", err)
	}
	return all, err
}

// sourceVerifier is one attempt to compare a captured sink with its source.
type sourceVerifier struct {
	verifier // for the version that readers see

	source   *captureSource
	registry *registry.Registry
	o        crosscheck.Options
	session  *crosscheck.Session
	bound    boundVersion
}

func (v *sourceVerifier) run(ctx context.Context) ([]Verified, error) {
	if err := v.prepare(ctx); err != nil {
		return nil, err
	}
	zone, err := v.checkZone(ctx)
	if err != nil {
		return nil, err
	}
	db, err := sqldb.Share(v.source.db.address)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	v.o.ReadTarget = func(ctx context.Context) (*sql.Tx, error) { return beginReading(ctx, db, v.o.Dialect) }
	v.session, err = crosscheck.Begin(ctx, v.o)
	if err != nil {
		return nil, err
	}
	defer v.session.Close()
	if v.session.Version != v.sink.rules.Version {
		return nil, errDisturbed
	}
	v.tx = v.session.Target
	all, err := v.compareAll(ctx)
	if err == nil {
		err = schemaguard.Confirm(ctx, sqltable.Standard(v.tx), v.o.Dialect)
	}
	if _, changed := errors.AsType[*schemaguard.ChangedError](err); changed {
		return nil, errDisturbed
	}
	open := func(r Verified) bool { return len(r.Wrong) > 0 || r.NotChecked != "" }
	if err != nil || slices.ContainsFunc(all, open) {
		if disturbed := v.checkUndisturbed(ctx); disturbed != nil && (err == nil || errors.Is(disturbed, errDisturbed)) {
			return nil, disturbed
		}
	}
	return append(all, zone...), err
}

// prepare finds the version that readers see, and refuses a sink that can't be compared now.
func (v *sourceVerifier) prepare(ctx context.Context) error {
	status, _, err := v.o.Store.Status(ctx)
	switch {
	case err != nil:
		return err
	case status.State == captured.NotRunning:
		return captured.ErrNotRunning
	case status.NewVersion != 0 && status.Problem == "":
		return fmt.Errorf("the sink is copying tables for version %d (%s): verify when readers see that; waltz sink status shows how far it is",
			status.NewVersion, status.Reason)
	}
	shown, err := v.source.shownVersion(ctx)
	if err != nil {
		return err
	}
	v.verifier = verifier{sink: shown.spec, layout: shown.layout(v.o.Dialect, 1), shown: true, options: VerifyOptions{Progress: v.o.Progress}, marks: []waltz.ID{waltz.None}}
	published, err := v.published(ctx)
	if err != nil {
		return err
	}
	if !published {
		return errors.New("readers see other views than the file has: run the sink with this file, and verify when it has filled them")
	}
	v.bound = shown
	v.o.Database = shown.binding.Database
	for i, m := range shown.binding.Mirrors {
		table := shown.rules.Views[i]
		stored := "SELECT " + v.o.Dialect.List(table.Names()...) + " FROM " + v.o.Dialect.Quote(v.layout.Table(table))
		v.o.Mirrors = append(v.o.Mirrors, crosscheck.Mirror{Table: m.Table.TableName, Columns: m.Sources(), Keys: table.Keys, Stored: stored})
	}
	v.schema, err = v.registry.Catalog().Schema(ctx)
	v.selects = v.layout.Definitions(v.schema)
	return err
}

// published reports whether readers now see the version, with the views of the file.
func (v *sourceVerifier) published(ctx context.Context) (bool, error) {
	all, err := v.registry.Versions(ctx)
	shown := registry.ShownOf(all, v.sink.rules.Name)
	return shown.Version == v.sink.rules.Version && shown.Publishes(v.layout), err
}

// checkUndisturbed returns errDisturbed if one of the databases has had a change that snapshots don't hide.
func (v *sourceVerifier) checkUndisturbed(ctx context.Context) error {
	disturbed, err := v.session.Disturbed(ctx)
	if err != nil {
		return err
	}
	_ = v.tx.Rollback() // it has only read, and its locks may keep the registry waiting
	published, err := v.published(ctx)
	if err == nil && (disturbed || !published) {
		return errDisturbed
	}
	return err
}

func (v *sourceVerifier) compareAll(ctx context.Context) (all []Verified, err error) {
	all = []Verified{{Check: "source position", Wrong: []string{}, Note: "source and target are compared at " + v.session.Position.String()}}
	mirrored := true
	for i := range v.o.Mirrors {
		name := "table " + v.sink.rules.Views[i].Table
		found, err := v.session.Mirror(ctx, &v.o.Mirrors[i])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		mirrored = mirrored && len(found.Wrong) == 0
		all = append(all, Verified{Check: name, Rows: found.Rows, Wrong: append([]string{}, found.Wrong...), Differs: len(found.Wrong) > 0, Note: found.Note})
	}
	v.broken, err = viewhost.Broken(ctx, v.layout, sqltable.Standard(v.tx))
	if err != nil {
		return nil, err
	}
	all, err = v.appendChecks(ctx, all)
	if err != nil {
		return nil, err
	}
	for _, invalid := range v.bound.binding.Invalid {
		if invalid.View != "" {
			all = append(all, Verified{Check: viewPrefix + invalid.View, Wrong: []string{"it is broken: " + invalid.Reason}})
		}
	}
	for _, view := range v.views() {
		out := Verified{Check: viewPrefix + view.Name, Wrong: []string{}}
		if err := v.judge(ctx, view, mirrored, &out); err != nil {
			return nil, fmt.Errorf("%s: %w", out.Check, err)
		}
		all = append(all, out)
	}
	return all, nil
}

// views returns the valid views of the file, with their SELECTs for the source.
func (v *sourceVerifier) views() (all []crosscheck.View) {
	written := xslices.Map(v.bound.compiled.Selects.Selects, sourcetypes.Select.Written)
	selects := plain.Selects(sqldialect.PostgreSQL, "", written)
	plan, _ := v.layout.Plan()
	for i, d := range v.bound.compiled.Selects.Selects {
		view := crosscheck.View{Name: d.View, Materialized: d.Materialized, Select: selects[d.View]}
		for _, read := range append(written[i].Reads(written[:i]), written[i]) {
			if plan.View(read.Name) != nil {
				view.Clock = cmp.Or(view.Clock, plan.ClockOf(read.Name))
			}
		}
		all = append(all, view)
	}
	return all
}

// judge gives the verdict on a view. mirrored says that all mirrors are right.
//
// If the source gives no clear verdict, a materialized view is also compared with the target's own SELECT over the
// mirrors. That tells a damaged view from a SELECT that has several results, or another meaning in the target.
func (v *sourceVerifier) judge(ctx context.Context, view crosscheck.View, mirrored bool, out *Verified) error {
	if failure, broken := v.broken[view.Name]; broken {
		out.Wrong = append(out.Wrong, brokenSince(failure))
		return nil
	}
	out.NotChecked = v.unreadable(view.Name)
	if out.NotChecked != "" {
		return nil
	}
	found, err := v.session.View(ctx, view)
	out.Rows = found.Rows
	if found.Forgiven {
		out.Note = forgiven
	}
	if err != nil || len(found.Wrong) == 0 && found.NotChecked == "" {
		return err
	}
	var own Verified
	if plan, _ := v.layout.Plan(); view.Materialized {
		v.o.Progress("comparing view " + view.Name + " with its SELECT on the mirrors")
		if err := v.compareView(ctx, plan, plan.View(view.Name), &own); err != nil {
			return err
		}
		out.Rows = own.Rows
	}
	switch {
	case len(own.Wrong) > 0:
		out.Wrong = own.Wrong
		if len(found.Wrong) > 0 {
			out.Wrong = found.Wrong
		}
		out.Note = "waltz sink rebuild computes it again"
	case found.NotChecked != "":
		out.NotChecked = found.NotChecked
		if mirrored && own.NotChecked == "" {
			out.Note = "the mirrors are right, and the view has what " + v.o.Dialect.String() + " computes from them"
		}
	case found.Doubt != "":
		out.NotChecked = found.Wrong[0] + ", but " + found.Doubt
	default:
		out.Wrong = found.Wrong
		if mirrored {
			out.Note = "the mirrors are right, so the target computes something else from them: look at divisions, LIKE, the order of strings, and time zones"
		}
	}
	return nil
}
