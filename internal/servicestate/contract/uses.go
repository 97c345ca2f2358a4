package contract

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/servicestate/gotype"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
)

// pair is the builds of two services, and judges what one of them does to the other.
type pair struct{ writer, reader *Build }

func (p pair) conflict(sort Sort, k *Kind, part string, certain bool) Conflict {
	return Conflict{
		Sort: sort, Writer: p.writer.Service, Reader: p.reader.Service, Kind: k.Name, Part: part, Certain: certain,
		strict: p.writer.ListsCommits && p.reader.ListsCommits,
	}
}

// drift returns the conflict for a column, unless that column may differ.
func (p pair) drift(c Conflict, table, column string) []Conflict {
	if !slices.Contains(p.writer.Shared(p.reader, table), column) {
		return nil
	}
	c.Column = table + "." + column
	return []Conflict{c}
}

// ofUses returns what transactions of the writer would do to the reader. It mirrors the service's decoder.
func (p pair) ofUses(uses []Use) (all []Conflict) {
	for _, u := range uses {
		switch k := p.writer.Kind(u.Kind); {
		case k == nil, k.ReadOnly, u.Field != "" && k.field(u.Field) == nil: // it is a use of another build
		case u.Table != "" && (!p.writer.applies(u.Kind, u.Table) || p.reader.Table(u.Table) == nil):
		case u.Field != "":
			all = append(all, p.ofField(k, u)...)
		case u.Table != "":
			all = append(all, p.ofChange(k, u)...)
		default:
			all = append(all, p.ofKind(k)...)
		}
	}
	return all
}

// ofKind looks for tables that only the reader changes.
func (p pair) ofKind(k *Kind) (all []Conflict) {
	read := p.reader.Kind(k.Header)
	if read == nil || read.Unlocked {
		return nil
	}

	for _, table := range read.Changes {
		if p.reader.keeps(table) && !slices.Contains(k.Changes, table) {
			_, always := needs(p.reader.samplesOf(k.Header), table)
			all = append(all, p.conflict(MissingTable, k, table, always || len(read.Changes) == 1))
		}
	}
	return all
}

func (p pair) ofField(k *Kind, u Use) []Conflict {
	read := p.reader.Kind(u.Kind)
	if read == nil {
		return nil
	}
	if f := read.field(u.Field); f != nil && gotype.JSONDiffers(f.Type, k.field(u.Field).Type) {
		// A map can hold a struct's fields, and a json.Number counts as text.
		types := f.Type + " " + k.field(u.Field).Type
		mayDecode := strings.Contains(types, "map") || strings.Contains(f.GoType+k.field(u.Field).GoType, "json.Number")
		conflict := p.conflict(OtherType, k, u.Field, !mayDecode)
		conflict.follower = read.OnlyFollowed()
		return []Conflict{conflict}
	}
	if !read.lacks(u.Field) || !slices.ContainsFunc(read.Changes, p.reader.keeps) {
		return nil
	}

	own := slices.Contains(k.OwnFields, u.Field)
	if own || shape.Covers(read.Ignoring, u.Field) {
		return p.drift(p.conflict(SkippedField, k, u.Field, own), u.Table, u.Column)
	}
	return []Conflict{p.conflict(MissingField, k, u.Field, true)}
}

func (p pair) ofChange(k *Kind, u Use) (all []Conflict) {
	private := k.OwnColumnsOnly && len(p.writer.Table(u.Table).OwnColumns) > 0
	switch {
	case private && !p.reader.applies(u.Kind, u.Table):
		return nil
	case !p.reader.knows(u.Kind) && (p.reader.keeps(u.Table) || p.reader.BlocksUnknown):
		return []Conflict{p.conflict(MissingKind, k, u.Table, true)}
	case !p.reader.applies(u.Kind, u.Table):
		return p.drift(p.conflict(SkippedKind, k, u.Table, false), u.Table, u.Column)
	case p.reader.Kind(u.Kind).Unlocked:
		return nil
	}

	for _, ix := range p.reader.Table(u.Table).Indexes {
		if possible, certain := p.reader.needsIndex(ix, u); possible && !p.writer.Terms.Has(ix.Feature) {
			all = append(all, p.conflict(MissingIndex, k, ix.Name, certain))
		}
	}
	return all
}

// needsIndex judges by the samples whether a change needs the lock of an index. Each change of a group's member
// does, but a unique index is locked only when its value changes, as it does when a row is added or removed.
func (b *Build) needsIndex(ix Index, u Use) (possible, certain bool) {
	sometimes, always := needs(b.samplesOf(u.Kind), ix.Feature)
	inKey := slices.ContainsFunc(columnlist.Key(b.Table(u.Table).Columns), func(c columnlist.Column) bool { return c.Name == u.Column })
	if !ix.Unique || inKey && len(b.samplesOf(u.Kind)) == 0 {
		ofTable := b.samplesWith(func(s *Sample) bool { return slices.Contains(s.Locks, u.Table) })
		partial := slices.ContainsFunc(ofTable, func(s *Sample) bool { return slices.Contains(s.Outside, ix.Feature) })
		return true, always || len(ofTable) > 0 && !partial
	}

	harmless := b.samplesWith(func(s *Sample) bool {
		return s.Columns[u.Table+"."+u.Column].After != "" && !slices.Contains(s.Locks, ix.Feature)
	})
	return sometimes || b.Table(u.Table).typeOf(u.Column) != "" && len(harmless) == 0, always
}

// needs reports whether some samples have needed the locks of a table or an index.
func needs(samples []*Sample, lock string) (sometimes, always bool) {
	n := 0
	for _, s := range samples {
		if slices.Contains(s.Locks, lock) {
			n++
		}
	}
	return n > 0, n > 0 && n == len(samples)
}

// possible returns the conflicts of all transactions that the writer's declarations allow.
func (p pair) possible() []Conflict {
	all := distinct(p.ofUses(p.possibleUses()))
	for i := range all {
		all[i].Column = "" // only a transaction can tell
	}
	return all
}

// Uses returns all uses that a build's declarations allow.
func (b *Build) Uses() []Use { return pair{b, b}.possibleUses() }

func (p pair) possibleUses() (uses []Use) {
	for _, k := range p.writer.Kinds {
		uses = append(uses, Use{Kind: k.Header})

		causes := []string{""} // of a column's change: the kind itself, and each field that the reader lacks
		for _, f := range k.Fields {
			uses = append(uses, Use{Kind: k.Header, Field: f.Path})
			if read := p.reader.Kind(k.Header); read != nil && read.lacks(f.Path) {
				causes = append(causes, f.Path)
			}
		}

		for _, table := range k.Changes {
			uses = append(uses, Use{Kind: k.Header, Table: table})
			for _, column := range columnlist.Parse(p.writer.Table(table).Columns) {
				for _, field := range causes {
					uses = append(uses, Use{k.Header, field, table, column.Name})
				}
			}
		}
	}
	return uses
}
