package deploy

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Release returns the program as the metadata remembers it.
func (m *Metadata) Release(terms fence.Terms) *release.Release {
	identity := []byte(m.Build)
	for _, r := range m.Program.Reports { // their SQL may come from a file
		identity = fmt.Appendln(identity, r.Name, r.Query.SQL())
	}
	identity = fmt.Appendln(identity, m.ReactionNames) // they may depend on settings
	build := fmt.Sprintf("%08x", uint32(xxh3.Hash(identity)))
	r := &release.Release{Terms: terms, Edition: peer.Edition, Build: build}
	r.Declare(m.Parts())
	return r
}

// Parts returns what the program declares.
func (m *Metadata) Parts() (all []release.Part) {
	for _, k := range m.declared.Kinds {
		kind := release.Part{Sort: release.Kind, Kind: k.Header, KindName: k.Name, Followed: k.Follows}
		all = append(all, kind)
		for _, f := range k.Fields {
			all = append(all, kind.Of(release.Field, f.Path, ""), kind.Of(release.GoType, f.Path, f.GoType))
		}
		for _, s := range k.Changes {
			all = append(all, kind.Of(release.Change, s.Name, s.Sort))
		}
		for _, name := range m.Program.ByHeader[k.Header].Ignoring {
			all = append(all, kind.Of(release.Ignoring, name, ""))
		}
		if k.Keeps && !k.FromNowOn {
			all = append(all, kind.Of(release.Past, "", ""))
		}
	}
	for header := range m.declared.Ignored {
		all = append(all, release.Part{Sort: release.Ignored, Kind: header})
	}
	for name := range m.declared.Own {
		all = append(all, release.Part{Sort: release.OwnTable, Name: name})
	}
	for name, columns := range m.declared.Tables {
		all = append(all, release.TableParts(name, columns)...)
	}
	return all
}

// Remember stores that a release serves, or is about to. A restart of the last release writes nothing.
func (m *Metadata) Remember(ctx context.Context, tables *store.Store, r *release.Release) error {
	stored, err := m.Stored(ctx, tables)
	if err != nil || stored.Releases.EndsWith(r) {
		return err
	}
	return tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
		return m.update(ctx, tx, func(p *registry.Passage) {
			p.Releases = p.Releases.With(r)
			p.Reports = nil
			for _, report := range m.Program.Reports {
				p.Reports = append(p.Reports, plain.View{Name: report.Name, SQL: report.Query.SQL()})
			}
			p.Changed = true
		})
	})
}

// Lacks reports whether the metadata should say that a release serves under a fence with some records, and does not.
func (m *Metadata) Lacks(ctx context.Context, tables *store.Store, serving *release.Release, records int) (lacks bool, _ error) {
	err := m.poll(ctx, tables, func(r *registry.Record) error {
		lacksBuilds := records > 0 && len(m.declared.Indexes) > 0 && len(r.IndexBuilds) == 0 // an earlier release drops them
		lacks = r.Format > 0 && (r.Building || lacksBuilds || r.Admitted < records || r.Releases.Lacks(serving))
		return nil
	})
	return lacks, err
}

// IndexBuild names the functions of the program's indexes. They may depend on its flags, so the name has both
// the executable and their results for a made-up row.
func (m *Metadata) IndexBuild() string {
	identity := []byte(m.Build)
	for _, ix := range m.Program.Indexes() {
		rows := ix.Table.Rows
		entry, _ := ix.Entry(rows.OfCells(xslices.Map(rows.Columns, madeUp))) // a row that fails is no member
		identity = fmt.Appendln(identity, entry.Key, entry.Position)
	}
	return fmt.Sprintf("%08x", uint32(xxh3.Hash(identity)))
}

func madeUp(c sqltable.Column) schema.Value {
	switch c.Type.Kind {
	case schema.Text, schema.Bytes:
		return schema.Value{Text: " Ab@" + c.Name}
	case schema.UUID:
		return schema.Value{Text: "00000000-0000-0000-0000-000000000001"}
	case schema.JSON:
		return schema.Value{Text: "null"}
	}
	return schema.Value{Int: 1}
}
