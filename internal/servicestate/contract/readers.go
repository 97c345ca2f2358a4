package contract

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// FieldChange is a field that a build no longer fills as its predecessor did.
type FieldChange struct {
	Kind *Kind
	Path string
	Loss Loss
}

// Loss says in words what has become of a field.
type Loss string

const (
	removed   Loss = "is removed or renamed"
	nullable  Loss = "can now be nil"
	omitted   Loss = "is now omitted while it is zero"
	respelled Loss = "has other capitals now" // only sinks notice that
)

// FieldChanges compares the kinds that a build commits with those of the service's other builds.
func (c *Catalog) FieldChanges(b *Build) (all []FieldChange) {
	s := c.Entry(b.Service)
	for _, old := range s.latest() {
		for _, was := range old.Kinds {
			k := b.Kind(was.Header)
			if k == nil || !c.commits(b, k) {
				continue
			}

			for _, f := range was.Fields {
				alwaysFilled := old.Detailed && !shape.Covers(was.Omitted, f.Path)
				filled := alwaysFilled || slices.Contains(s.Writes, Use{Kind: k.Header, Field: f.Path})
				if loss := k.lossOf(f.Path, was, old.Detailed); filled && loss != "" {
					all = xslices.AppendNew(all, FieldChange{k, f.Path, loss})
				}
			}
		}
	}
	return all
}

// lossOf returns the gravest change of an earlier kind's field, or "". detailed is that of the earlier build.
func (k *Kind) lossOf(path string, was *Kind, detailed bool) Loss {
	switch f := k.field(path); {
	case k.lacks(path):
		return removed
	case f == nil: // the change is that of a field around it
	case detailed && slices.Contains(k.Nullable, f.Path) && !slices.Contains(was.Nullable, path):
		return nullable
	case f.Path != path:
		return respelled
	case detailed && slices.Contains(k.Omitted, path) && !slices.Contains(was.Omitted, path):
		return omitted
	}
	return ""
}

// readBy reports whether a build's type has the field, and whether the build is unprepared for the change.
func (f FieldChange) readBy(b *Build) (reads, unprepared bool) {
	k := b.Kind(f.Kind.Header)
	if k == nil || k.field(f.Path) == nil || f.Loss == respelled {
		return false, false
	}

	path := k.field(f.Path).Path
	seesNil := f.Loss == nullable && slices.Contains(k.Nullable, path)
	expectsOmission := f.Loss == omitted && slices.Contains(k.Omitted, path)
	return true, !seesNil && !expectsOmission && !shape.Covers(k.Optional, path)
}

// ofFieldChange returns a conflict if the reader would take a missing value for zero. An omitted value is zero.
func (p pair) ofFieldChange(f FieldChange) []Conflict {
	switch _, unprepared := f.readBy(p.reader); {
	case unprepared && f.Loss == removed:
		return []Conflict{p.conflict(RemovedField, f.Kind, f.Path, true)}
	case unprepared && f.Loss == nullable && p.reader.Detailed:
		return []Conflict{p.conflict(NullField, f.Kind, f.Path, true)}
	}
	return nil
}

// ofFieldChanges judges the fields that a build stops filling, and those that it no longer declares as optional
// although a writer can leave them nil.
func (c *Catalog) ofFieldChanges(b *Build) (all []Conflict) {
	for _, other := range c.peers(b) {
		for _, f := range c.FieldChanges(b) {
			all = append(all, pair{b, other}.ofFieldChange(f)...)
		}

		for _, k := range other.Kinds {
			for _, path := range k.Nullable {
				f := FieldChange{k, path, nullable}
				wasPrepared := func(old *Build) bool {
					return old.Kind(k.Header) != nil && shape.Covers(old.Kind(k.Header).Optional, path)
				}
				if c.commits(other, k) && slices.ContainsFunc(c.Entry(b.Service).latest(), wasPrepared) {
					all = append(all, pair{other, b}.ofFieldChange(f)...)
				}
			}
		}
	}
	return all
}

// ofRemovedFields judges the fields that the writer's service has once written. So a removal stays known after
// its deploy, for the status and for readers that come later.
func (p pair) ofRemovedFields(writes []Use) (all []Conflict) {
	for _, u := range writes {
		if k := p.writer.Kind(u.Kind); k != nil && !k.ReadOnly && u.Field != "" && k.lacks(u.Field) {
			all = append(all, p.ofFieldChange(FieldChange{k, u.Field, removed})...)
		}
	}
	return all
}

// filledFields returns the fields that a service has always written, so that a further writer must fill them, too.
func (c *Catalog) filledFields() (all []Use) {
	for _, b := range c.Others("") {
		for _, u := range c.Entry(b.Service).Writes {
			k := b.Kind(u.Kind)
			known := b.Detailed && k != nil && k.field(u.Field) != nil
			if known && !shape.Covers(slices.Concat(k.Omitted, k.Nullable, k.OwnFields), u.Field) {
				all = append(all, u)
			}
		}
	}
	return all
}

// Readers names the services and sinks that read a changed field of a build, and reports whether any is unprepared.
func (c *Catalog) Readers(b *Build, f FieldChange) (names []string, anyUnprepared bool) {
	for _, other := range c.peers(b) {
		if reads, unprepared := f.readBy(other); reads {
			names = xslices.AppendNew(names, fmt.Sprintf("the service %q%s", other.Service, other.purposes(other.Kind(f.Kind.Header))))
			anyUnprepared = anyUnprepared || unprepared
		}
	}

	for _, s := range c.Sinks {
		for _, read := range s.Fields {
			inKind := read.Headers == nil || slices.Contains(read.Headers, int32(f.Kind.Header))
			if inKind && read.Path == f.Path {
				names = xslices.AppendNew(names, fmt.Sprintf("the sink %q", s.Name))
				anyUnprepared = anyUnprepared || !read.Optional
			}
		}
	}
	return names, anyUnprepared
}

// purposes returns, in parentheses, what a build reads the kind for.
func (b *Build) purposes(k *Kind) string {
	all := xslices.Map(slices.Concat(k.Changes, k.Followed), func(name string) string { return "table " + name })
	for _, r := range b.Reactions {
		if r.Kind == k.Header {
			all = append(all, "reaction "+r.Name)
		}
	}
	return strings.TrimSuffix(" ("+strings.Join(all, ", ")+")", " ()")
}
