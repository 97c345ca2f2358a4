// Package release remembers which releases of a service have served, and judges whether one of them could
// serve again. A plan and the operator's rollback both ask it, so they agree. It does no I/O.
//
// A [List] is stored as JSON in the field "releases" of a version's deploy metadata. Each batch reads that
// metadata, so a release has only a 32-bit hash of each declaration, sorted and big-endian. The names come from
// the rest of the metadata, or from a program. Waltz 0.4.0 ignores the field, and erases it when it stores the
// metadata. So a release that is not in the list may still have served.
package release

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// Release is a program of a service.
type Release struct {
	fence.Terms
	Edition  int    `json:"edition"` // see peer.Edition
	Build    string `json:"build"`   // tells programs with the same declarations apart
	Declares []byte `json:"declares"`
	// GoTypes has, for each Go type, the hashes of the fields with that type.
	GoTypes map[string][]byte `json:"go_types,omitempty"`
}

const hashBytes = 4

func hashOf(p Part) []byte {
	if p.Sort == Field { // as in encoding/json
		p.Name = strings.ToLower(p.Name)
	}
	text := fmt.Sprintf("%s\n%d\n%s\n%s\n%s", p.Sort, int64(p.Kind), p.Table, p.Name, p.Type)
	return binary.BigEndian.AppendUint32(nil, uint32(xxh3.HashString(text)))
}

// Declare sets the declarations of the release.
func (r *Release) Declare(parts []Part) {
	var declared []Part
	fields := map[string][]Part{}
	for _, p := range parts {
		if p.Sort == GoType {
			fields[p.Type] = append(fields[p.Type], p.Of(Field, p.Name, ""))
		} else {
			declared = append(declared, p)
		}
	}
	r.Declares = hashesOf(declared)
	r.GoTypes = map[string][]byte{}
	for goType, all := range fields {
		r.GoTypes[goType] = hashesOf(all)
	}
}

func hashesOf(parts []Part) []byte {
	all := xslices.Map(parts, hashOf)
	slices.SortFunc(all, bytes.Compare)
	return slices.Concat(slices.CompactFunc(all, bytes.Equal)...)
}

// containsAll reports whether a list of hashes has all hashes of another list. Both are sorted.
func containsAll(hashes, wanted []byte) bool {
	for hash := range slices.Chunk(hashes, hashBytes) {
		wanted = bytes.TrimPrefix(wanted, hash)
	}
	return len(wanted) == 0
}

func (r *Release) declares(p Part) bool { return containsAll(r.Declares, hashOf(p)) }

// goTypeOf returns "" if the release lacks the field.
func (r *Release) goTypeOf(field Part) string {
	for goType, hashes := range r.GoTypes {
		if containsAll(hashes, hashOf(field)) {
			return goType
		}
	}
	return ""
}

// Digest is equal for releases with the same declarations. Heartbeats have it.
func (r *Release) Digest() string {
	return fmt.Sprintf("%016x", xxh3.HashString(fmt.Sprintf("%x %v", r.Declares, r.GoTypes))) // fmt sorts a map
}

// Covers reports whether r declares everything that another release does.
func (r *Release) Covers(other *Release) bool {
	for goType, hashes := range other.GoTypes {
		if !containsAll(r.GoTypes[goType], hashes) {
			return false
		}
	}
	return containsAll(r.Declares, other.Declares)
}

func (r *Release) equal(other *Release) bool {
	return r.Same(&other.Terms) && r.Edition == other.Edition && r.Build == other.Build && r.Covers(other) && other.Covers(r)
}

// List has releases that have served or begun a takeover. The last one has done so last.
type List []*Release

// Limits of a [List].
const (
	listMax      = 8
	sameTermsMax = 3
)

// Contains reports whether the list has a release.
func (l List) Contains(r *Release) bool { return slices.ContainsFunc(l, r.equal) }

// Lacks reports whether a release is missing, although no later releases with its terms can have displaced it.
func (l List) Lacks(r *Release) bool {
	return !l.Contains(r) && len(l.Admitted(&r.Terms)) < sameTermsMax
}

// Ignores reports whether the last release names a kind or a reaction in Ignore.
func (l List) Ignores(name string) bool {
	return l.LastDeclares(Part{Sort: Ignored, Kind: txn.HeaderOf(name)})
}

// LastDeclares reports whether the last release has a part.
func (l List) LastDeclares(p Part) bool { return len(l) > 0 && l[len(l)-1].declares(p) }

// EndsWith reports whether [List.With] would change nothing.
func (l List) EndsWith(r *Release) bool { return len(l) > 0 && l[len(l)-1].equal(r) }

// Resumes reports whether a release has served, and no later release can serve beside it. That holds for a restart,
// and after a rollback of the fence.
func (l List) Resumes(r *Release) bool {
	return l.EndsWith(r) || l.Contains(r) && !l[len(l)-1].Same(&r.Terms)
}

// LacksColumnSince reports whether a release that has started after a build lacks one of the columns among some parts.
func (l List) LacksColumnSince(build string, parts []Part) bool {
	later := l[slices.IndexFunc(l, func(r *Release) bool { return r.Build == build })+1:]
	return slices.ContainsFunc(later, func(r *Release) bool {
		return slices.ContainsFunc(parts, func(p Part) bool { return p.Sort == Column && !r.declares(p) })
	})
}

// With returns the list with a release at its end, and without the oldest releases.
func (l List) With(r *Release) List {
	l = slices.DeleteFunc(slices.Clone(l), r.equal)
	if same := l.Admitted(&r.Terms); len(same) >= sameTermsMax {
		l = slices.DeleteFunc(l, same[0].equal)
	}
	l = append(l, r)
	return l[max(0, len(l)-listMax):]
}

// Admitted returns the releases that decide under some terms.
func (l List) Admitted(t *fence.Terms) List {
	return slices.DeleteFunc(slices.Clone(l), func(r *Release) bool { return !r.Same(t) })
}

// RebuildWarning returns "" unless a release returns to tables that a higher Fence has used. next is the Fence
// with which a further release takes over.
func RebuildWarning(returning, withdrawn *fence.Terms, next int) string {
	if withdrawn.Number <= returning.Number || withdrawn.Version != returning.Version {
		return ""
	}
	const text = "after the rollback, the old build can't apply the transactions of Fence %d again, as a rebuild or a restore of the database needs: soon deploy its logic with Fence %d, " +
		"and keep each function that has served as a Before"
	return fmt.Sprintf(text, withdrawn.Number, next)
}
