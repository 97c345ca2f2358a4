package sqltree

import (
	"slices"
	"sort"
	"strings"

	"github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// source is the text of a query.
type source struct {
	dialect sqldialect.Dialect
	sql     string
	masked  string           // the same in PostgreSQL's spelling; everything is at the same offset
	tokens  []*ast.ScanToken // without comments
}

// scan finds the tokens.
func (s *source) scan() error {
	scanned, err := oliphant.Scan(s.masked)
	if err != nil {
		return err
	}
	s.tokens = slices.DeleteFunc(scanned.Tokens, func(t *ast.ScanToken) bool {
		return t.Token == ast.Token_SQL_COMMENT || t.Token == ast.Token_C_COMMENT
	})
	for _, t := range s.tokens { // an operator that is a word was masked by one character
		for s.masked[t.Start] != s.sql[t.Start] && strings.IndexByte("/~+", s.masked[t.Start]) >= 0 && isLetter(s.sql[t.End]) {
			t.End++
		}
	}
	return nil
}

// index returns the token at an offset.
func (s *source) index(at int32) int {
	return min(len(s.tokens)-1, sort.Search(len(s.tokens), func(i int) bool { return s.tokens[i].End > at }))
}

// word returns a token in small letters, or "" if there is none.
func (s *source) word(i int) string {
	if i < 0 || i >= len(s.tokens) {
		return ""
	}
	return strings.ToLower(s.sql[s.tokens[i].Start:s.tokens[i].End])
}

// nesting says how a token changes the number of open parentheses.
var nesting = map[string]int{"(": 1, ")": -1}

// opening returns the last parenthesis before a token that is not closed before it, or -1.
func (s *source) opening(i int) int {
	for depth := 0; i >= 0 && depth < 1; {
		i--
		depth += nesting[s.word(i)]
	}
	return i
}

// span is a run of tokens: from the first one, up to but without end.
type span struct{ first, end int }

// text returns a part of a larger span on one line, with the spaces at its edges.
func (s *source) text(part, whole span) string {
	var b strings.Builder
	for i := part.first; i <= part.end && i < whole.end; i++ {
		if i > whole.first && s.tokens[i-1].End < s.tokens[i].Start {
			b.WriteByte(' ')
		}
		if i < part.end {
			b.WriteString(s.sql[s.tokens[i].Start:s.tokens[i].End])
		}
	}
	return b.String()
}

// element returns the text from a token to the end of its element in a list.
func (s *source) element(first int) string {
	found := span{first, first}
	for depth := 0; found.end < len(s.tokens); found.end++ {
		word := s.word(found.end)
		if depth == 0 && (word == "," || word == ")") {
			break
		}
		depth += nesting[word]
	}
	return s.text(found, found)
}

// walk calls visit for a message, and goes on with the messages in it if that returns true.
func walk(m protoreflect.Message, visit func(protoreflect.Message) bool) {
	if !visit(m) {
		return
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				walk(v.List().Get(i).Message(), visit)
			}
		default:
			walk(v.Message(), visit)
		}
		return true
	})
}

// located returns the first and the last offset that the parser has noted in a node, or -1.
func located(n proto.Message) (first, last int32) {
	first, last = -1, -1
	walk(n.ProtoReflect(), func(m protoreflect.Message) bool {
		if f := m.Descriptor().Fields().ByName("location"); f != nil {
			if at := int32(m.Get(f).Int()); at > 0 {
				if last = max(last, at); first < 0 || at < first {
					first = at
				}
			}
		}
		return true
	})
	return first, last
}

// unplaced removes the offsets from a node, and returns it.
func unplaced(n proto.Message) proto.Message {
	walk(n.ProtoReflect(), func(m protoreflect.Message) bool {
		for _, name := range []protoreflect.Name{"location", "rexpr_list_start", "rexpr_list_end", "list_start", "list_end"} {
			if f := m.Descriptor().Fields().ByName(name); f != nil {
				m.Clear(f)
			}
		}
		return true
	})
	return n
}

// trailMax is how many tokens an expression may have after the last one whose offset the parser notes, as
// in IS NOT NULL.
const trailMax = 48

// find returns the tokens of an expression. The parser does not say where one ends. So it is asked for the
// shortest text that gives the same tree. There is none for a node that the grammar has made up.
func (s *source) find(n *ast.Node) (span, bool) {
	first, last := located(n)
	if first < 0 {
		return span{}, false
	}
	want := unplaced(proto.Clone(n))
	found, least, depth := span{s.index(first), s.index(first)}, s.index(last)+1, 0
	for found.end < min(len(s.tokens), least+trailMax) {
		switch s.word(found.end) {
		case "(":
			depth++
		case ")":
			if depth > 0 {
				depth--
			} else if found.first--; s.word(found.first) != "(" {
				return span{}, false
			}
		}
		if found.end++; found.end < least || depth > 0 || s.word(found.end) == "without" { // WITHOUT TIME ZONE changes nothing
			continue
		}
		tree, err := oliphant.Parse("SELECT " + s.masked[s.tokens[found.first].Start:s.tokens[found.end-1].End])
		if err != nil {
			continue
		}
		if list := tree.Stmts[0].Stmt.GetSelectStmt().GetTargetList(); len(list) == 1 && proto.Equal(want, unplaced(list[0].GetResTarget().Val)) {
			return found, true
		}
	}
	return span{}, false
}

// Extent returns the first and the last token of an expression in a query for PostgreSQL. tokens has no comments.
func Extent(sql string, tokens []*ast.ScanToken, n *ast.Node) (first, last int, found bool) {
	s := &source{sql: sql, masked: sql, tokens: tokens}
	whole, found := s.find(n)
	return whole.first, whole.end - 1, found
}

// Offset returns where a node begins in its query, or 0.
func Offset(n proto.Message) int { return max(0, at(n)) }
