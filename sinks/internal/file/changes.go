package file

import (
	"github.com/goccy/go-yaml/ast"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Changes says where a transaction has the parts of a row's change.
type Changes struct {
	_  struct{} `short:"format"`
	At mistake.Place

	Format text   `key:"format" values:"plain,debezium,maxwell" default:"plain" doc:"who wrote the changes"`
	Table  []text `key:"table" default:"table; for debezium, source.table" doc:"field with the name of the table; several, whose values are joined with points; or none"`
	Op     text   `key:"op" default:"op; for maxwell, type" doc:"field that says whether the row is inserted, updated or deleted"`
	Before text   `key:"before" default:"before; for maxwell, old" doc:"field with the old row, of which only the key is read"`
	After  text   `key:"after" default:"after; for maxwell, data" doc:"field with the new row"`

	Missing text `key:"missing" values:"erase,keep" default:"none, so write it, except for debezium" doc:"what an update does with a column whose field it lacks: set it to null, or keep its value; for debezium, it changes no row"`
	Shards  flag `key:"shards" doc:"tables of the same name in several schemas or databases are parts of one table"`
}

// changesKeys is Changes without its methods.
type changesKeys Changes

// Read implements [yamlfile.Reader].
func (c *Changes) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	if flag, is := n.(*ast.BoolNode); !is {
		d.Value((*changesKeys)(c), n, what)
	} else if c.At = yamlfile.Place(n); !flag.Value {
		d.Mistakes().Add(c.At, yamlfile.CodeType, "%s can't be false: remove the key", what)
	}
}

// Shape implements [yamlfile.Shaped].
func (c *Changes) Shape() []any { return []any{flag{}, changesKeys{}} }

// Mirror names the table of the source that a view copies.
type Mirror struct {
	Table text // "" means the view's own name
}

// Read implements [yamlfile.Reader].
func (m *Mirror) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	flag, is := n.(*ast.BoolNode)
	if m.Table.At = yamlfile.Place(n); !is {
		d.Value(&m.Table, n, what)
	}
	if _, scalar := n.(ast.ScalarNode); is && !flag.Value || !is && scalar && m.Table.Value == "" {
		d.Mistakes().Add(m.Table.At, yamlfile.CodeType, "%s must be true, or the name of a table of the source: for a table with rules, remove the key", what)
	}
}

// Shape implements [yamlfile.Shaped].
func (m *Mirror) Shape() []any { return []any{text{}} }

// Described reports whether the file says what the data is.
func (s *Source) Described() bool {
	return s.Record.Given() || s.Protobuf != nil || len(s.Kinds) > 0 || s.Changes != nil
}
