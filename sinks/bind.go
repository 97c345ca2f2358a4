package sinks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

func (src *captureSource) preview(ctx context.Context, log *waltz.Client) (*Sink, error) {
	b, err := src.bindNow(ctx, log, nil)
	if _, wrong := errors.AsType[Mistakes](err); wrong { // the target may know of a rename
		if names := src.storedNames(ctx); names != nil {
			b, err = src.bindNow(ctx, log, resolve.Hints(names))
		}
	}
	if err != nil {
		return nil, err
	}
	return &Sink{spec: b.spec, source: &captureSource{src.spec, src.captureConfig, &b}}, nil
}

// bindNow compiles the file for the source's present catalog.
func (src *captureSource) bindNow(ctx context.Context, log *waltz.Client, names capture.Names) (boundVersion, error) {
	catalog, missing, err := src.sourceCatalog(ctx, log, names)
	if err == nil {
		maps.DeleteFunc(missing, func(name capture.TableName, _ string) bool { return resolve.Renamed(catalog, name) != nil }) // Bind says more
		err = src.selects.CheckMissing(missing)
	}
	if err != nil {
		return boundVersion{}, err
	}
	b, err := src.selects.Bind(catalog)
	if err == nil && src.postgres == "" {
		err = src.selects.CheckCaptured(catalog, binding.Recapture)
	}
	if err != nil {
		return boundVersion{}, err
	}
	return src.bound(b, 1)
}

// boundTo resolves the file against a catalog, and compiles it for a version.
func (src *captureSource) boundTo(c *capture.Catalog, version int, invalid ...binding.Invalid) (boundVersion, error) {
	c = sourcetypes.ForSelects(c, xslices.Map(src.rules.Derived, func(d rules.Derived) string { return d.SQL }))
	b, err := src.selects.With(invalid).Bind(c)
	if err != nil {
		return boundVersion{}, err
	}
	return src.bound(b, version)
}

// bound compiles the file for a binding. The error is [Mistakes], or wraps [binding.ErrOutdated] or [ErrNoDatabase].
func (src *captureSource) bound(b *binding.Binding, version int) (boundVersion, error) {
	d, err := src.db.dialect()
	if err != nil {
		return boundVersion{}, err
	}
	compiled, err := src.selects.Compile(src.rules, b, version, d)
	if err != nil {
		return boundVersion{}, err
	}
	l := linter{src.withRules(compiled.Rules), compiled.Warnings, compiled}
	l.checkLimits(d)
	if l.list.Err() == nil {
		l.checkMaterialized()
	}
	l.warnings = l.list.All()
	l.renamed = compiled.Renamed
	return boundVersion{l.spec, src.captureConfig, d, b, compiled}, l.list.Err()
}

// bind is boundTo for package captured.
func (src *captureSource) bind(c *capture.Catalog, version int, invalid ...binding.Invalid) (*captured.Bound, error) {
	bound, err := src.boundTo(c, version, invalid...)
	if err != nil {
		return nil, err
	}
	b := &captured.Bound{Database: bound.binding.Database, Layout: bound.layout(bound.dialect, 1)}
	b.Check = bound.checkRunning
	if src.selects.Isolates() {
		b.Views = src.selects.Digests()
	}
	b.Invalid = bound.binding.Invalid
	b.Functions = bound.compiled.Functions
	b.Named = binding.Files{src.selects}.Objects()
	b.Renamed = bound.compiled.Renamed
	for _, m := range bound.warnings {
		if m.Code == binding.CodeDiffers {
			b.Differences = append(b.Differences, fmt.Sprintf("%s:%d:%d: %s", src.path, m.Line, m.Column, m.Text))
		}
	}
	for _, m := range bound.binding.Mirrors {
		b.Mirrors = append(b.Mirrors, captured.Source{Table: m.Table, Columns: m.Columns})
	}
	return b, nil
}

// sourceCatalog returns the description of the tables that the SELECTs name, and why some are missing or hidden.
func (src *captureSource) sourceCatalog(ctx context.Context, log *waltz.Client, names capture.Names) (*capture.Catalog, map[capture.TableName]string, error) {
	if src.postgres != "" {
		var state *pgsource.State
		err := src.withSource(ctx, func(conn *pgsource.Conn) (err error) {
			state, err = conn.InspectBound(ctx, src.selects.Tables(), names, binding.Files{src.selects}.Objects()...)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
		for _, name := range src.selects.Tables() {
			if text := state.Filtered(name); text != "" && src.owned { // a shared capturer may have another role
				state.Missing[name] = text
			}
		}
		return &state.Catalog, state.Missing, nil
	}
	if log == nil || src.owned {
		return nil, nil, ErrNoSource
	}
	head, err := capture.Reader{Log: log, Name: src.name}.Head(ctx)
	if err != nil {
		return nil, nil, err
	}
	if head.Manifest == nil {
		return nil, nil, fmt.Errorf("the log has no capture %s: start waltz log capture with this file, or give --postgres", src.name)
	}
	return &head.Manifest.Catalog, nil, nil
}

func (src *captureSource) check(ctx context.Context, _ int) error {
	if err := src.requireTables(askSource); err != nil {
		return err
	}
	missing, err := src.db.missingFile()
	if err != nil {
		return err
	}
	b := src.previewed
	if missing != "" {
		return b.withSource(ctx, func(source *pgsource.Conn) error { return b.checkSelects(ctx, nil, source) })
	}
	return src.db.withRegistry(func(r *registry.Registry) error { return src.checkNextVersion(ctx, r, b.binding) })
}

// exposures returns [viewhost.Host.Exposures] for the previewed binding, with the tables of the version that readers see.
func (src *captureSource) exposures(ctx context.Context) (warnings []string, err error) {
	d := src.previewed.dialect
	if d != sqldialect.PostgreSQL { // that needs no connection, which would create a missing file
		return viewhost.New(nil, src.previewed.layout(d, 1)).Exposures(ctx)
	}
	err = src.db.withRegistry(func(r *registry.Registry) error {
		all, err := r.Versions(ctx)
		if err != nil {
			return err
		}
		shown := registry.ShownOf(all, src.rules.Name)
		b, err := src.bound(src.previewed.binding, max(1, shown.Version))
		if err == nil {
			b.layout(d, 1).Keep(shown.Kept)
			warnings, err = viewhost.New(r, b.layout(d, 1)).Exposures(ctx)
		}
		return err
	})
	return warnings, err
}

// checkNextVersion returns an error if the target would refuse a new version with a binding.
func (src *captureSource) checkNextVersion(ctx context.Context, r *registry.Registry, b *binding.Binding) error {
	version, err := captured.NewStore(r, src.rules.Name).NextVersion(ctx)
	if err != nil {
		return err
	}
	next, err := src.bound(b, version)
	if err != nil {
		return err
	}
	if err := src.checkCorrections(ctx, r, b); err != nil {
		return err
	}
	return next.checkTarget(ctx, r)
}

// boundVersion is a version of a captured sink. Its tables are the mirrors of a binding.
type boundVersion struct {
	*spec
	captureConfig
	dialect  sqldialect.Dialect
	binding  *binding.Binding
	compiled *binding.Sink
}

// checkRunning is checkTarget for a running sink, which waits while source or target does not answer.
func (b boundVersion) checkRunning(ctx context.Context, r *registry.Registry) error {
	err := b.checkTarget(ctx, r)
	if pgsource.Transient(err) {
		return captured.WaitFor("the views can't be checked yet: " + err.Error())
	}
	return err
}

// checkSelects returns [Mistakes] if a SELECT would give another result in the target than on the source, or if
// nobody can tell. target is needed only if it is PostgreSQL.
func (b boundVersion) checkSelects(ctx context.Context, target *sql.DB, source *pgsource.Conn) error {
	problems, err := sourcetypes.Target{Dialect: b.dialect, Sink: b.rules.Name}.Check(ctx, target, source.Conn, b.compiled.Selects)
	if err != nil {
		return err
	}
	l := b.selects.Mistakes()
	for _, p := range problems {
		l.Add(b.compiled.Place(p), binding.CodeDiffers, "%s", p.Text)
	}
	return l.Err()
}

// checkTarget returns an error if the target can't have the mirrors and views of the version. That is [Mistakes]
// if a SELECT would give another result there than on the source. Nothing is changed.
func (b boundVersion) checkTarget(ctx context.Context, r *registry.Registry) error {
	return b.withSource(ctx, func(source *pgsource.Conn) error {
		if err := b.checkSelects(ctx, r.DB, source); err != nil {
			return err
		}
		return viewhost.New(r, b.layout(r.Dialect, 1)).Installer().Check(ctx)
	})
}
