package contract

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// commits reports whether a build is known to commit a kind: it says so, or its service has done so.
func (c *Catalog) commits(b *Build, k *Kind) bool {
	if k.ReadOnly {
		return false
	}
	s := c.Entry(b.Service)
	return b.ListsCommits || slices.Contains(s.Writes, Use{Kind: k.Header}) || slices.Contains(s.Waits, Use{Kind: k.Header})
}

// ofFormerKinds returns the kinds that the reader skips, although the writer has committed them in the past.
func (p pair) ofFormerKinds(writes []Use) (all []Conflict) {
	for _, u := range writes {
		former := p.writer.applies(u.Kind, u.Table) && p.writer.Kind(u.Kind).ReadOnly
		if former && p.reader.knows(u.Kind) && !p.reader.applies(u.Kind, u.Table) {
			all = append(all, p.ofChange(p.writer.Kind(u.Kind), u)...)
		}
	}
	return all
}

// excusable reports whether a newcomer may bring the conflict, if that is uncertain. No list of kinds can tell
// whether two unlike types fit each other.
func (c Conflict) excusable() bool { return !c.strict || c.Sort == OtherType }

// lacksLocks reports whether the reader would get dead letters, which nobody intends.
func (c Conflict) lacksLocks() bool { return c.Sort == MissingTable || c.Sort == MissingIndex }

// foreseeable returns the conflicts of some builds that the declarations show before any transaction does.
// A missing kind or field is not among them, because one service must be the first to declare it.
func (c *Catalog) foreseeable(builds ...*Build) (all []Conflict) {
	for _, b := range builds {
		for _, p := range c.pairs(b) {
			all = append(all, slices.DeleteFunc(p.possible(), Conflict.needsTransaction)...)
		}
	}
	return all
}

func (c Conflict) needsTransaction() bool {
	if c.Sort == OtherType && c.Certain {
		return !c.strict && !c.follower
	}
	return c.Sort != MissingTable || !c.strict
}

// addPossible adds the warnings about transactions that the writer has not committed yet.
func (c *Catalog) addPossible(v *Verdict, p pair, newcomer bool) {
	for _, conflict := range p.possible() {
		// The first four cases need no warning.
		switch {
		case conflict.among(v.Refused), conflict.among(v.Existing):
		case conflict.Sort == SkippedField && conflict.Certain: // others are meant to skip an own field
		case conflict.strict && !conflict.Certain && !conflict.lacksLocks() && !conflict.among(p.skippedKinds()): // the claim will tell
		case c.tolerates(conflict, nil), conflict.follower && !newcomer:
		case !c.commits(p.writer, p.writer.kindNamed(conflict.Kind)):
			v.Guesses = append(v.Guesses, conflict)
		case newcomer && !conflict.Certain && conflict.excusable():
			v.Existing = append(v.Existing, conflict)
		default:
			v.Waits = append(v.Waits, conflict)
		}
	}
}

// WrittenFields returns the paths of the fields that any service may write in a kind.
func (c *Catalog) WrittenFields(h txn.Header) (paths []string) {
	for _, k := range c.writtenKinds(h) {
		paths = xslices.AppendNew(paths, xslices.Map(k.Fields, func(f Field) string { return f.Path })...)
	}
	return paths
}

func (c *Catalog) writtenKinds(h txn.Header) (all []*Kind) {
	for _, b := range c.Others("") {
		if k := b.Kind(h); k != nil && !k.ReadOnly {
			all = append(all, k)
		}
	}
	return all
}

// ofUnwrittenFields returns the fields of the reader's followed kinds that no writer has. Those that the writer once
// had are a [RemovedField].
func (c *Catalog) ofUnwrittenFields(p pair) (all []Conflict) {
	for _, followed := range p.reader.Kinds {
		written := p.writer.Kind(followed.Header)
		if !followed.OnlyFollowed() || !p.reader.Detailed || written == nil || written.ReadOnly {
			continue
		}

		writers := append(c.writtenKinds(followed.Header), written)
		for _, f := range followed.Fields {
			has := func(k *Kind) bool { return !k.lacks(f.Path) || shape.Covers(k.Ignoring, f.Path) }
			had := slices.Contains(c.Entry(p.writer.Service).Writes, Use{Kind: followed.Header, Field: f.Path})
			if !had && !shape.Covers(followed.Optional, f.Path) && !slices.ContainsFunc(writers, has) {
				conflict := p.conflict(UnwrittenField, written, f.Path, true)
				conflict.follower = true
				all = append(all, conflict)
			}
		}
	}
	return all
}
