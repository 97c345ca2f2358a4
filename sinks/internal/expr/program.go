package expr

import (
	"fmt"
	"regexp"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Scope is what an expression can use: the records d and tx, and the element of a list, if the
// rule goes over one.
type Scope struct {
	env     *Env
	cel     *cel.Env // nil if the first release could not compile what came before: see [Program.Stated]
	name    string   // of the element
	elem    *static  // nil before Each
	notNull []string // paths of values that the rule's condition has shown not to be null
}

// Scope returns the scope of a rule. name is what the rule calls the elements of its list, or "".
// Expressions can use it after Each.
func (e *Env) Scope(name string) *Scope { return &Scope{env: e, cel: e.cel, name: name} }

// When returns the scope of expressions that are evaluated only if a condition is true.
func (s *Scope) When(condition *Program) *Scope {
	inner := *s
	inner.notNull = slices.Concat(s.notNull, condition.root.ifTrue)
	return &inner
}

// Each returns the scope of a rule that goes over a list. If the program is a map field, it now gives its keys.
func (s *Scope) Each(list *Program) (_ *Scope, err error) {
	if list.root.isMapField() {
		list.root, list.stated = s.env.keysOf(list.root), nil
	}
	if list.root.kind() != types.ListKind {
		return nil, fmt.Errorf("each needs a list, but this is %s", list.root.static)
	}
	inner := *s
	inner.elem, inner.cel = new(list.root.element()), nil
	if list.stated != nil {
		inner.cel, err = s.cel.Extend(cel.Variable(s.name, list.stated.OutputType().Parameters()[0]))
	}
	return &inner, err
}

// Program is a compiled expression.
type Program struct {
	// Corrected says for what in the expression earlier releases had other results, which were wrong.
	Corrected []string
	// Kinds has the kinds with which the expression compares tx.kind.
	Kinds []string

	root   *node
	parsed *cel.Ast
	stated *cel.Ast // see Stated; nil if there is none
	env    *Env
}

// Problem is a mistake in an expression, or a warning.
type Problem struct {
	Line, Column int // Line begins at 1, Column at 0
	Class        Class
	Text         string
	Field        string // a field that does not exist
}

// Class is a kind of problem.
type Class int

// The classes.
const (
	WrongType Class = iota
	Syntax
	NullWarning // null does not behave as in SQL here
	TypeWarning // types are mixed
	TextWarning // a decimal is used as a text
	NeverEqual  // a value is looked for among elements of another type
)

var mismatched = regexp.MustCompile(`(?:mismatched|extraneous|no viable alternative at) input ('.*?')(?: expecting|$)`)

// Compile checks an expression. If it has mistakes, there is no program.
func (s *Scope) Compile(text string) (*Program, []Problem) {
	parsed, issues := s.env.cel.Parse(text)
	c := &compiler{Scope: s, text: text, notNull: s.notNull}
	for _, err := range issues.Errors() {
		p := Problem{Line: err.Location.Line(), Column: err.Location.Column(), Class: Syntax, Text: err.Message}
		if m := mismatched.FindStringSubmatch(err.Message); m != nil {
			if p.Text = fmt.Sprintf("%s is not expected here", m[1]); m[1] == "'<EOF>'" {
				p.Text = "the expression ends too early"
			}
		}
		c.mistakes = append(c.mistakes, p)
	}
	var root *node
	if c.mistakes == nil {
		c.source = parsed.NativeRep().SourceInfo()
		root = c.compile(parsed.NativeRep().Expr())
	}
	if c.mistakes != nil {
		if habits := habitsIn(text); habits != nil {
			return nil, habits
		}
		return nil, c.mistakes
	}
	p := &Program{Corrected: c.corrected, Kinds: c.kinds, root: root, parsed: parsed, env: s.env}
	if s.cel != nil {
		p.stated, _ = s.cel.Compile(text) // nil after an error
	}
	return p, c.warnings
}

// String returns the expression in its usual form, whatever its spaces are in the file.
func (p *Program) String() string {
	if p == nil {
		return ""
	}
	text, err := cel.AstToString(p.parsed)
	if err != nil {
		return p.parsed.Source().Content()
	}
	return text
}

// Describe returns the type of the result, for messages.
func (p *Program) Describe() string {
	if p.root.field != nil {
		return p.root.field.String()
	}
	return "of type " + p.root.static.String()
}

// IsUUID reports whether each result is a UUID, also if its column would be a text.
func (p *Program) IsUUID() bool { return p.root.uuid }

// IsNull reports whether the expression is only null.
func (p *Program) IsNull() bool { return p.root.kind() == types.NullTypeKind }

// Column returns the type of a column that can hold the results. Its Kind is 0 if there is none. A
// decimal may have more digits than a column can have.
func (p *Program) Column() schema.Type {
	n := p.root
	t := schema.Type{Kind: kindOf(n.cel), Digits: n.digits, Scale: n.scale}
	if n.field != nil && t.Kind != 0 {
		t = *n.field
	}
	t.Null = n.null
	return t
}

// AsDecimal returns the program with a decimal for a result, if it consists of numbers such as 0.5.
// Otherwise it returns p.
func (p *Program) AsDecimal() *Program {
	if p.root.exact == nil {
		return p
	}
	other := *p
	other.root = p.root.exact
	return &other
}

// Eval evaluates the expression.
func (p *Program) Eval(v *Values) (ref.Val, error) {
	v.cost, v.locals = 0, v.locals[:0]
	out := p.root.eval(v)
	if err, is := out.(*types.Err); is {
		return nil, err
	}
	if v.cost > costMax { // && and || forget an error if the other side decides
		return nil, errCost
	}
	return out, nil
}
