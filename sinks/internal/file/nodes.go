package file

import (
	"github.com/goccy/go-yaml/ast"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Read implements [yamlfile.Reader].
func (k *Key) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	if yamlfile.IsMapping(n) {
		d.Value(&k.Exprs, n, what)
		for _, p := range k.Exprs {
			k.Names = append(k.Names, yamlfile.Text{Value: p.Key, Source: p.Key, At: p.At})
		}
		return
	}
	d.Value(&k.Names, n, what)
}

// Shape implements [yamlfile.Shaped].
func (k *Key) Shape() []any { return []any{[]yamlfile.Text{}, yamlfile.Pairs[yamlfile.Expr]{}} }

// Expected is a row that a test expects, or none.
type Expected struct {
	At    mistake.Place
	None  bool
	Cells yamlfile.Pairs[yamlfile.Raw]
}

// Read implements [yamlfile.Reader].
func (e *Expected) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	e.At = yamlfile.Place(n)
	if yamlfile.IsMapping(n) {
		d.Value(&e.Cells, n, what)
		return
	}
	var text yamlfile.Text
	d.Value(&text, n, what)
	if e.None = text.Value == "none"; !e.None {
		d.Mistakes().Add(e.At, yamlfile.CodeType, "%s must be none, or a list of rows such as { id: 1 }", what)
	}
}

// Shape implements [yamlfile.Shaped].
func (e *Expected) Shape() []any { return []any{yamlfile.Text{}, yamlfile.Pairs[yamlfile.Raw]{}} }
