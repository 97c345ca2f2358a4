package deploy

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/applier/service/internal/registry"
	"github.com/waltz-log/waltz/applier/service/internal/store"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/release"
)

// Release returns the program as the metadata remembers it.
func (m *Metadata) Release(terms fence.Terms, edition int) *release.Release {
	return &release.Release{Terms: terms, Edition: edition, Build: buildID(), Declares: release.Hashes(m.Parts())}
}

// Parts returns what the program declares.
func (m *Metadata) Parts() (all []release.Part) {
	for _, k := range m.declared.Kinds {
		kind := release.Part{Sort: release.Kind, Kind: k.Header, KindName: k.Name, Followed: k.Follows}
		all = append(all, kind)
		for _, f := range k.Fields {
			all = append(all, kind.Of(release.Field, f.Path, ""))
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

// buildID returns a hash of the start of the executable, where the linker puts its build ID. It returns ""
// if the executable can't be read.
func buildID() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	head, _ := io.ReadAll(io.LimitReader(file, 32<<10)) // a shorter start tells fewer builds apart
	return fmt.Sprintf("%08x", uint32(xxh3.Hash(head)))
}

// Remember stores that a release serves, or is about to. A restart of the last release writes nothing.
func (m *Metadata) Remember(ctx context.Context, tables *store.Store, r *release.Release) error {
	if !m.stored || !tables.HasAside() {
		return nil
	}
	var stored *registry.Record
	err := tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) (err error) {
		stored, err = m.Read(ctx, v)
		return err
	})
	if err != nil || stored.Releases.EndsWith(r) {
		return err
	}
	return tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
		return m.update(ctx, tx, func(p *registry.Passage) {
			p.Releases = p.Releases.With(r)
			p.Changed = true
		})
	})
}
