package sinks

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// invalidViews implements [captured.Host.Invalid]. It takes out one view after the other, until the rest has no mistake.
func (src *captureSource) invalidViews(ctx context.Context, r *registry.Registry, m *capture.Manifest) (all []binding.Invalid, _ error) {
	accepted, _, err := src.store(r, src.rules.Name).Accepted(ctx)
	if err != nil || len(accepted) == 0 || !src.selects.Isolates() {
		return nil, err
	}
	for {
		err := src.tryViews(ctx, r, m, accepted, all)
		if pgsource.Transient(err) {
			return nil, captured.WaitFor("the views can't be checked yet: " + err.Error())
		}
		mistakes, _ := errors.AsType[Mistakes](err)
		first := slices.IndexFunc(mistakes, func(m Mistake) bool { return slices.Contains(accepted, src.selects.Blame(m).Digest) })
		if first < 0 {
			return all, err
		}
		v := src.selects.Blame(mistakes[first])
		switch i := slices.IndexFunc(all, func(other binding.Invalid) bool { return other.Digest == v.Digest }); {
		case i < 0:
			if v.SQL, err = standIn(ctx, r, v); err != nil {
				return nil, err
			}
			all = append(all, v)
		case !all[i].Unmirrored:
			all[i].Unmirrored = true
		default:
			return all, err
		}
	}
}

// standIn returns the SELECT for an invalid view. That for a check finds a row with the reason.
func standIn(ctx context.Context, r *registry.Registry, v binding.Invalid) (string, error) {
	if v.View == "" {
		return "SELECT " + r.Dialect.QuoteText(v.Reason) + " AS invalid", nil
	}
	columns, err := r.Catalog().Columns(ctx, "", v.View)
	return upkeep.SelectInvalid(r.Dialect, v.View, v.Reason, columns), err
}

// tryViews returns the mistakes that the file has for a manifest, apart from those of some invalid views.
func (src *captureSource) tryViews(ctx context.Context, r *registry.Registry, m *capture.Manifest, accepted []string, invalid []binding.Invalid) error {
	b, err := src.boundTo(&m.Catalog, 1, invalid...)
	if err == nil && m.Problem != "" {
		err = src.selects.With(invalid).CheckCaptured(&m.Catalog, "waltz source check says why, and what to do")
	}
	for i, d := range src.rules.Derived {
		broken := slices.ContainsFunc(invalid, func(v binding.Invalid) bool { return v.View == d.Name })
		if err == nil && !broken && slices.Contains(accepted, src.selects.Digests()[i]) {
			lost := func(column string) bool { return src.selects.Lost(&m.Catalog, d.Name, column) }
			err = src.checkLostColumns(ctx, r, d.Name, lost, "drop that view, and create it again once this one works")
		}
	}
	if err != nil {
		return err
	}
	return b.withSource(ctx, func(source *pgsource.Conn) error {
		wrong := b.checkSelects(ctx, r.DB, source)
		if wrong == nil || source.Conn == nil {
			return wrong
		}
		// The source has judged by its present catalog, which the next migration may have changed.
		now, err := source.InspectBound(ctx, src.selects.Tables(), m.Names, binding.Files{src.selects}.Objects()...)
		if err != nil {
			return err
		}
		same := func(a, b capture.Column) bool { return a.Name == b.Name && a.Type.SQL == b.Type.SQL }
		behind := slices.ContainsFunc(now.Objects, func(o capture.Object) bool {
			seen := m.Object(o.Written)
			return seen != nil && (seen.Name != o.Name || seen.Function.Digest != o.Function.Digest)
		})
		for _, mirror := range b.binding.Mirrors {
			if t := now.Find(mirror.Table.TableName); behind || t == nil || !slices.EqualFunc(t.Columns, mirror.Table.Columns, same) {
				return captured.WaitFor("the capturer has not seen the source's last migration yet")
			}
		}
		return wrong
	})
}

// checkCorrections returns a mistake if an edit passes the source's rename on to a view, and a reader's view prevents that.
func (src *captureSource) checkCorrections(ctx context.Context, r *registry.Registry, b *binding.Binding) error {
	accepted, names, err := src.store(r, src.rules.Name).Accepted(ctx)
	for i, d := range src.rules.Derived {
		if err == nil && len(accepted) > 0 && !slices.Contains(accepted, src.selects.Digests()[i]) {
			lost := func(column string) bool { return src.selects.Retitles(b, names, d.Name, column) }
			err = src.checkLostColumns(ctx, r, d.Name, lost, "keep the old name with AS, or drop that view")
		}
	}
	return err
}

// checkLostColumns returns a mistake if a view would lose a column, and a reader's view prevents that.
func (src *captureSource) checkLostColumns(ctx context.Context, r *registry.Registry, view string, lost func(column string) bool, remedy string) error {
	published, err := r.Catalog().Columns(ctx, "", view)
	if err != nil {
		return err
	}
	l := src.selects.Mistakes()
	for _, column := range published {
		if !lost(column.Name) {
			continue
		}
		reader, err := sqlviews.Publisher{DB: r.DB, Dialect: r.Dialect}.Holder(ctx, view, column.Name, src.rules.Names())
		if err != nil {
			return err
		}
		if reader != "" {
			l.Add(src.selects.Place(view, -1), binding.CodeSelect,
				"the source no longer has the column %q, and the view %s prevents its removal: %s", column.Name, reader, remedy)
		}
	}
	return l.Err()
}

// invalidIn returns those of some published views that have a stand-in.
func invalidIn(d sqldialect.Dialect, views []plain.View, since time.Time) (all []MaterializedView) {
	for _, v := range views {
		if reason := upkeep.WhyInvalid(d, v); reason != "" {
			all = append(all, MaterializedView{Name: v.Name, State: ViewBroken, Reason: reason, Since: since})
		}
	}
	return all
}
