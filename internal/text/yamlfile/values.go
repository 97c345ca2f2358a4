package yamlfile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Text is a scalar. References in it are resolved: ${env:NAME}, ${env:NAME:-default} and
// ${file:/path}.
type Text struct {
	Value  string
	At     mistake.Place
	Source string // as it is in the file
}

// String returns the text as it is in the file, without the values of references.
func (t Text) String() string { return t.Source }

// Read implements [Reader].
func (t *Text) Read(d *Decoder, n ast.Node, what string) {
	text, at, is := scalarOf(n)
	t.At = at
	if !is {
		d.list.Add(place(n), CodeType, "%s must be a single value", what)
		return
	}
	t.Source, t.Value = text, text
	if !strings.Contains(text, "${") || d.resolve == nil {
		return
	}
	t.Value = reference.ReplaceAllStringFunc(text, func(r string) string {
		value, err := d.resolve(r[2 : len(r)-1])
		if err != nil {
			d.list.Add(at, CodeReference, "%s: %s", what, err)
		}
		return value
	})
}

// Expr is an expression.
type Expr struct {
	Value string
	At    mistake.Place
	lines int // lines between At and the first line of the value
	shift int // columns between At and the first character of the value
}

// Read implements [Reader].
func (e *Expr) Read(d *Decoder, n ast.Node, what string) {
	text, at, is := scalarOf(n)
	e.Value, e.At = text, at
	if !is {
		d.list.Add(place(n), CodeType, "%s must be an expression", what)
		return
	}
	switch n.GetToken().Type {
	case token.SingleQuoteType, token.DoubleQuoteType:
		e.shift = 1
	case token.LiteralType, token.FoldedType:
		e.lines = 1
	}
}

// Place returns where a piece of the expression is in the file. line begins at 1, column at 0.
func (e Expr) Place(line, column, width int) mistake.Place {
	if e.lines > 0 || line > 1 {
		return mistake.Place{Line: e.At.Line + e.lines + line - 1, Column: 1, Width: 1 << 10}
	}
	return mistake.Place{Line: e.At.Line, Column: e.At.Column + e.shift + column, Width: width}
}

// Flag is true or false.
type Flag struct {
	Value bool
	At    mistake.Place
}

// Read implements [Reader].
func (f *Flag) Read(d *Decoder, n ast.Node, what string) {
	f.At = place(n)
	b, is := n.(*ast.BoolNode)
	if !is {
		d.list.Add(f.At, CodeType, "%s must be true or false", what)
		return
	}
	f.Value = b.Value
}

// Number is an integer.
type Number struct {
	Value int64
	At    mistake.Place
	Given bool
}

// Read implements [Reader].
func (i *Number) Read(d *Decoder, n ast.Node, what string) {
	text, at, _ := scalarOf(n)
	value, err := strconv.ParseInt(text, 10, 64)
	i.Value, i.At, i.Given = value, at, err == nil
	if err != nil {
		d.list.Add(place(n), CodeType, "%s must be an integer", what)
	}
}

// Raw is any value, such as the data of a transaction.
type Raw struct {
	At   mistake.Place
	node ast.Node
}

// Read implements [Reader].
func (r *Raw) Read(_ *Decoder, n ast.Node, _ string) { r.node, r.At = n, place(n) }

// Text returns a scalar as it is in the file, and whether it is one.
func (r Raw) Text() (string, bool) {
	if r.node == nil {
		return "", false
	}
	text, _, is := scalarOf(r.node)
	return text, is
}

// Null reports whether the value is null.
func (r Raw) Null() bool { return r.node != nil && r.node.Type() == ast.NullType }

// JSON returns the value as JSON. The keys stay in their order.
func (r Raw) JSON() ([]byte, error) { return appendJSON(nil, r.node) }

func appendJSON(b []byte, n ast.Node) ([]byte, error) {
	if pairs, is := pairsOf(n); is {
		b = append(b, '{')
		for i, p := range pairs {
			if i > 0 {
				b = append(b, ',')
			}
			name, _ := keyOf(p)
			b = append(appendText(b, name), ':')
			var err error
			if b, err = appendJSON(b, p.Value); err != nil {
				return nil, err
			}
		}
		return append(b, '}'), nil
	}
	switch n := n.(type) {
	case *ast.SequenceNode:
		b = append(b, '[')
		for i, v := range n.Values {
			if i > 0 {
				b = append(b, ',')
			}
			var err error
			if b, err = appendJSON(b, v); err != nil {
				return nil, err
			}
		}
		return append(b, ']'), nil
	case *ast.NullNode:
		return append(b, "null"...), nil
	case *ast.BoolNode:
		return strconv.AppendBool(b, n.Value), nil
	case *ast.IntegerNode:
		return fmt.Append(b, n.Value), nil
	case *ast.FloatNode:
		return appendDecimal(b, n.GetToken().Value), nil
	}
	if text, _, is := scalarOf(n); is {
		return appendText(b, text), nil
	}
	return nil, fmt.Errorf("%s is not supported here", n.Type())
}

// appendDecimal appends a number with a point, with all its digits. YAML allows more forms than
// JSON: +1.5, 1_000.5, 01.5, .5 and 5.
func appendDecimal(b []byte, text string) []byte {
	if text[0] == '-' {
		b = append(b, '-')
	}
	whole, rest, _ := strings.Cut(strings.ReplaceAll(text, "_", ""), ".")
	b = append(b, cmp.Or(strings.TrimLeft(whole, "+-0"), "0")...)
	if rest != "" && '0' <= rest[0] && rest[0] <= '9' {
		b = append(b, '.')
	}
	return append(b, rest...)
}

func appendText(b []byte, text string) []byte {
	quoted, _ := json.Marshal(text) // a string can always be encoded
	return append(b, quoted...)
}

// scalarOf returns the text of a scalar and its place.
func scalarOf(n ast.Node) (string, mistake.Place, bool) {
	at := place(n)
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value, at, true
	case *ast.LiteralNode:
		return strings.TrimRight(n.Value.Value, "\n"), at, true
	case ast.ScalarNode:
		return n.GetToken().Value, at, true
	}
	return "", at, false
}

// Pair is a key of a mapping whose keys are free, with its value.
type Pair[T any] struct {
	Key   string
	At    mistake.Place
	Value T
}

// Pairs is a mapping whose keys are free. It keeps their order.
type Pairs[T any] []Pair[T]

// Read implements [Reader].
func (p *Pairs[T]) Read(d *Decoder, n ast.Node, what string) {
	pairs, is := pairsOf(n)
	if !is {
		d.list.Add(place(n), CodeType, "%s must be a mapping", what)
		return
	}
	d.keys(pairs)
	*p = make(Pairs[T], len(pairs))
	for i, pair := range pairs {
		to := &(*p)[i]
		to.Key, to.At = keyOf(pair)
		d.Value(&to.Value, pair.Value, to.Key)
	}
}

// Get returns the value of a key.
func (p Pairs[T]) Get(key string) (T, bool) {
	for _, pair := range p {
		if pair.Key == key {
			return pair.Value, true
		}
	}
	return *new(T), false
}
