package viewread

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/ops/viewread/infer"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// setOrigins gives the columns of a relation the types that they have in the source.
func (c *catalog) setOrigins(ctx context.Context, s snapshot, r *keyset.Relation) error {
	tables := c.declaredColumns
	written := s.dialect
	if c.captured {
		written = sqldialect.PostgreSQL
		manifest, err := c.readManifest(ctx, s)
		if err != nil {
			return err
		}
		tables = func(schema, name string) []infer.Column {
			return capturedColumns(&manifest.Catalog, capture.TableName{Schema: schema, Name: name})
		}
	}
	origins := map[string]keyset.Origin{}
	if slices.ContainsFunc(c.declared.Views, func(v plain.View) bool { return v.Name == r.Name }) {
		for _, column := range r.Columns() {
			origins[strings.ToLower(column.Name)] = keyset.Origin{}
		}
	}
	columns := infer.Columns(tables, c.declared.Views, r.Name, written, s.dialect)
	aligned := len(columns) == len(r.Columns())
	for i, column := range columns {
		if aligned && strings.ContainsAny(r.Fields[i].Name, " \"`(+-*/<=>") { // the database has named it after its expression
			column.Name = r.Fields[i].Name
		}
		origins[strings.ToLower(column.Name)] = column.Origin
	}
	return r.SetOrigins(ctx, s.tx, origins)
}

// parsedManifest is a manifest with its JSON.
type parsedManifest struct {
	capture.Manifest
	text string
}

// readManifest returns the version's manifest, which is empty after an error. It parses only a changed one.
func (c *catalog) readManifest(ctx context.Context, s snapshot) (*parsedManifest, error) {
	text, err := s.state().CaptureManifest(ctx, c.sink, c.version)
	if last := c.manifest.Load(); last != nil && last.text == text {
		return last, err
	}
	m := &parsedManifest{text: text}
	if err = cmp.Or(err, json.Unmarshal([]byte(text), &m.Manifest)); err == nil {
		c.manifest.Store(m)
	}
	return m, err
}

func (c *catalog) declaredColumns(_, table string) []infer.Column {
	return xslices.Map(c.declared.Tables[table], func(column columnlist.Column) infer.Column {
		if column.JSON != "" {
			column.Type = string(keyset.JSON)
		}
		return infer.Column{Name: column.Name, Origin: keyset.OriginOf(column.Type)}
	})
}

// capturedColumns returns the columns of a table by the names that the SELECTs use, which outlast a rename.
func capturedColumns(c *capture.Catalog, name capture.TableName) (all []infer.Column) {
	add := func(name string, column *capture.Column) {
		if column != nil && !slices.ContainsFunc(all, func(other infer.Column) bool { return other.Name == name }) {
			all = append(all, infer.Column{Name: name, Origin: capturedOrigin(column.Type)})
		}
	}
	for _, digest := range slices.Sorted(maps.Keys(c.Names)) {
		for _, bound := range c.Names[digest] {
			if table := bound.Table(c); table != nil && bound.Written == name {
				for _, column := range bound.Columns {
					add(column.Written, bound.Column(table, column))
				}
			}
		}
	}
	if table := c.Find(name); table != nil { // a manifest of 0.4.0 has no bound names
		for _, column := range table.Columns {
			add(column.Name, &column)
		}
	}
	return all
}

func capturedOrigin(t capture.Type) keyset.Origin {
	o := keyset.OriginOf(t.Name)
	if t.Labels != nil {
		o = keyset.Origin{Type: keyset.Other, Name: keyset.Enum, Labels: t.Labels}
	} else if o.Type == keyset.Decimal {
		o = keyset.OriginOf(t.SQL)
	}
	o.Array = t.Array
	return o
}
