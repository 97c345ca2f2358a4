package portable

import (
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// token is a part of a query, with its edits. The query is space + before + source + after of all
// tokens.
type token struct {
	kind   sqllex.Kind
	space  string // the white space and the comments in front of it
	source string
	key    string // a symbol; or a word or a name, in lower case and without quotes
	closer int    // of an opening parenthesis: the index of its partner, or of the last token

	before, after string
	collates      bool   // after has the collation for decimals
	bytewise      bool   // it names a column of text without the tag human
	difference    string // how its meaning differs from that on PostgreSQL, or ""

	argument int       // of a placeholder: its index; -1 if it has a name
	want     valueType // of a placeholder: the type that its context asks for
	strict   bool      // of a placeholder: an argument that is not a decimal is an error
	optional bool      // of a placeholder: the query may test it for '', so "" is no error
}

// is reports whether the token is one of some keywords or symbols.
func (t *token) is(keys ...string) bool {
	return (t.kind == sqllex.Word || t.kind == sqllex.Symbol) && slices.Contains(keys, t.key)
}

func (t *token) isName() bool { return t.kind == sqllex.Word || t.kind == sqllex.Quoted }

// tokenize splits a query. The last token is empty, and has the space at the end.
func tokenize(d sqldialect.Dialect, query string) []token {
	var all []token
	var open []int
	end := 0
	for _, lexed := range sqllex.Scan(d, query) {
		t := token{kind: lexed.Kind, space: query[end:lexed.Start], source: lexed.Text}
		end = lexed.End()
		if t.kind == sqllex.Symbol || t.isName() {
			t.key = strings.ToLower(lexed.Content())
		}
		switch {
		case t.is("("):
			open = append(open, len(all))
		case t.is(")") && len(open) > 0:
			all[open[len(open)-1]].closer = len(all)
			open = open[:len(open)-1]
		}
		all = append(all, t)
	}
	for _, i := range open {
		all[i].closer = len(all)
	}
	return append(all, token{kind: sqllex.Symbol, space: query[end:]})
}

// numberPlaceholders finds the argument of each placeholder, and returns how many arguments they
// need.
func numberPlaceholders(d sqldialect.Dialect, all []token) (arguments int) {
	for i := range all {
		t := &all[i]
		if t.kind != sqllex.Placeholder {
			continue
		}
		n, err := strconv.Atoi(t.source[1:])
		switch {
		case t.source[0] == '?' && d == sqldialect.PostgreSQL && i > 0 && isOperator(all, i):
			t.kind = sqllex.Symbol // an operator of jsonb or hstore
			t.key = t.source
			continue
		case t.source == "?":
			n = arguments + 1
		case err != nil:
			n = 0
		}
		t.argument = n - 1
		arguments = max(arguments, n)
	}
	return arguments
}

// isOperator reports whether a question mark follows a value. Columns can have the names of some
// keywords, so it also looks at the other tokens around it.
func isOperator(all []token, i int) bool {
	qualified := i > 1 && all[i-2].is(".") && all[i-1].isName()
	next := &all[i+1]
	named := next.is("@") && all[i+2].kind == sqllex.Word && all[i+2].space == "" // an argument of pgx
	return endsOperand(&all[i-1]) || qualified || named || next.kind == sqllex.String
}

// endsOperand reports whether an operator may follow a token, and not a value.
func endsOperand(t *token) bool {
	if t.kind == sqllex.Symbol {
		return t.is(")", "]")
	}
	return !t.is("select", "distinct", "all", "where", "and", "or", "not", "on", "having", "by", "limit", "offset", "first", "next",
		"case", "when", "then", "else", "like", "ilike", "to", "escape", "between", "symmetric", "from", "for", "in", "zone",
		"rows", "range", "groups", "placing", "both", "leading", "trailing", "variadic")
}
