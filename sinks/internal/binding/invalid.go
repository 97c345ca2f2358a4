package binding

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// Invalid is a view or a check that has worked, and no longer fits the source. It is stored as JSON.
type Invalid struct {
	Digest string `json:"digest"`         // see [File.Digests]
	View   string `json:"view,omitempty"` // "" for a check
	Reason string `json:"reason"`
	SQL    string `json:"sql"` // stands in for the SELECT
	// Unmirrored means that its mirrors are the trouble. Otherwise they stay, so its return needs no copy.
	Unmirrored bool `json:"unmirrored,omitempty"`
}

// add adds a query to the file. options has the rest of its definition.
func (f *File) add(q query, options any) {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q %v", f.file.Sink.Value, q.view, trimmed(q.sql), options)
	for _, before := range f.queries {
		if (plain.View{SQL: q.sql.Value}).Mentions(before.view) {
			fmt.Fprint(h, before.digest)
		}
	}
	q.digest = fmt.Sprintf("%.10x", h.Sum(nil))
	f.queries = append(f.queries, q)
}

// Digests identifies the views and checks. An edit changes the digest of a view, and of all that read it.
// Digests are stored, so their computation must not change.
func (f *File) Digests() []string {
	return xslices.Map(f.queries, func(q query) string { return q.digest })
}

// Isolates reports whether the other views continue when one becomes invalid.
func (f *File) Isolates() bool { return f.file.Errors.Views.Value != "fail" }

// With returns a copy of the file in which some views are invalid.
func (f *File) With(invalid []Invalid) *File {
	other := *f
	other.queries = xslices.Map(f.queries, func(q query) query {
		q.invalid = xslices.FindPointer(invalid, func(v Invalid) bool { return v.Digest == q.digest })
		return q
	})
	return &other
}

// Lost reports whether a view lacks a column that the source has had, as after a drop under *.
func (f *File) Lost(c *capture.Catalog, view, column string) bool {
	gone := func(t capture.BoundTable) bool {
		return slices.ContainsFunc(t.Columns, func(b capture.BoundColumn) bool { return b.Written == column && (b.Number == 0 || b.Last != column) })
	}
	if !slices.ContainsFunc(f.queries, func(q query) bool { return slices.ContainsFunc(c.Names[q.digest], gone) }) {
		return false
	}
	i := slices.IndexFunc(f.queries, func(q query) bool { return q.view == view })
	return f.resolve(c, f.Mistakes())[i].Lacks(column)
}

// Retitles reports whether a view lacks a column whose name is an old one of the source, as after a
// correction without AS. names has what an earlier file was bound to.
func (f *File) Retitles(b *Binding, names capture.Names, view, column string) bool {
	c := b.catalog()
	i := slices.IndexFunc(f.queries, func(q query) bool { return q.view == view })
	return resolve.WasColumn(c, names, column) && f.resolve(c, f.Mistakes())[i].Lacks(column)
}

// Blame returns the view or check that has a mistake, without a stand-in. If there is none, its digest is "".
func (f *File) Blame(m mistake.Mistake) Invalid {
	position := func(p mistake.Place) []int { return []int{p.Line, p.Column} }
	at := []int{m.Line, m.Column}
	var last query
	for _, q := range f.queries {
		if start := position(q.sql.At); slices.Compare(start, at) <= 0 && slices.Compare(start, position(last.sql.At)) > 0 {
			last = q
		}
	}
	for i, d := range f.file.Derived { // the indexes may come before the SELECT
		if len(d.Indexes) > 0 && slices.Equal(at, position(d.Indexes[0].Columns[0].At)) {
			last = f.queries[i]
		}
	}
	if m.Warning || slices.Equal(at, position(f.file.Source.At)) {
		return Invalid{}
	}
	return Invalid{Digest: last.digest, View: last.view, Reason: m.Text}
}
