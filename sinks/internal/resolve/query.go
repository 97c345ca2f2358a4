// Package resolve finds out what the names in a SELECT mean in a PostgreSQL database, and writes the
// SELECT again for mirrors of its tables. It follows PostgreSQL's rules for scopes, and does no I/O.
//
// It checks only names. Types, functions and the rest are left to the database that runs the query.
//
// A column is used only if the result can depend on it. So count(*) and EXISTS (SELECT * …) use none,
// and the * of a subquery uses only those that the query around it reads.
package resolve

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/ast"
	"github.com/sqlc-dev/oliphant/parser"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Problem says what is wrong in a SELECT, and what to do.
type Problem struct {
	At   int // offset in the SQL, in bytes
	Text string
}

func problemf(at int, format string, args ...any) Problem {
	return Problem{At: max(at, 0), Text: fmt.Sprintf(format, args...)}
}

// Query is a parsed SELECT. It does not change, so it may be resolved concurrently.
type Query struct {
	sql    string
	tree   *ast.SelectStmt
	tokens []*ast.ScanToken // without comments and semicolons
}

// Parse reads one SELECT with PostgreSQL's grammar. It returns either the query or a problem.
func Parse(sql string) (*Query, []Problem) {
	refuse := func(at int, format string, args ...any) (*Query, []Problem) {
		return nil, []Problem{problemf(at, format, args...)}
	}
	switch zero := strings.IndexByte(sql, 0); {
	case len(sql) > sqltree.BytesMax:
		return refuse(0, "the SELECT has more than %d bytes: divide it into several views", sqltree.BytesMax)
	case zero >= 0:
		return refuse(zero, "the SELECT has a zero byte: remove it")
	case !utf8.ValidString(sql):
		return refuse(0, "the SELECT is not in UTF-8: save the file in that encoding")
	}
	tree, err := oliphant.Parse(sql)
	if e, is := errors.AsType[*parser.Error](err); is {
		runes := []rune(sql)
		before := runes[:min(max(e.Cursorpos-1, 0), len(runes))]
		return refuse(len(string(before)), "%s: write the SELECT as the source would run it, in PostgreSQL's SQL", e.Message)
	}
	if err != nil {
		return refuse(0, "%s", err)
	}
	if len(tree.Stmts) != 1 || tree.Stmts[0].Stmt.GetSelectStmt() == nil {
		return refuse(0, "the SQL must be one SELECT")
	}
	scanned, err := oliphant.Scan(sql)
	if err != nil {
		return refuse(0, "%s", err)
	}
	q := &Query{sql: sql, tree: tree.Stmts[0].Stmt.GetSelectStmt()}
	for _, t := range scanned.Tokens {
		if t.Token == ast.Token_UIDENT {
			return refuse(int(t.Start), "a name can't be written with U& here: write its characters in double quotes")
		}
		if t.Token != ast.Token_SQL_COMMENT && t.Token != ast.Token_C_COMMENT && sql[t.Start:t.End] != ";" {
			q.tokens = append(q.tokens, t)
		}
	}
	return q, nil
}

// index returns the token at an offset.
func (q *Query) index(at int) int {
	return sort.Search(len(q.tokens), func(i int) bool { return int(q.tokens[i].End) > at })
}

// text returns a token as it is written, or "" if there is none.
func (q *Query) text(i int) string {
	if i < 0 || i >= len(q.tokens) {
		return ""
	}
	return q.sql[q.tokens[i].Start:q.tokens[i].End]
}

// word returns a token in lower case, or "" if there is none.
func (q *Query) word(i int) string { return strings.ToLower(q.text(i)) }

// name returns the name that a token stands for.
func (q *Query) name(i int) string {
	text := q.text(i)
	if strings.HasPrefix(text, `"`) {
		return truncated(strings.ReplaceAll(text[1:len(text)-1], `""`, `"`))
	}
	return truncated(sqldialect.FoldPostgreSQL(text))
}

// nameBytesMax is the length to which PostgreSQL shortens a name.
const nameBytesMax = 63

func truncated(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), nameBytesMax)], "")
}

// nesting says how a token changes the number of open brackets.
var nesting = map[string]int{"(": 1, "[": 1, ")": -1, "]": -1}

// elementEnds are the tokens that end an element of the select list or of GROUP BY.
var elementEnds = strings.Fields(", ) from where group having window union intersect except order limit offset fetch")

// elementEnd returns the last token of the element of a list that begins at an offset.
func (q *Query) elementEnd(at int) int {
	i := q.index(at)
	for depth := 0; i < len(q.tokens); i++ {
		word, before := q.word(i), q.word(i-1)
		inside := before == "." || before == "within" && word == "group" || before == "distinct" && word == "from"
		if depth == 0 && !inside && slices.Contains(elementEnds, word) {
			break
		}
		depth += nesting[word]
	}
	return i - 1
}

// closing returns the token that closes the parenthesis at a token.
func (q *Query) closing(open int) int {
	i := open
	for depth := 1; depth > 0 && i < len(q.tokens)-1; depth += nesting[q.word(i)] {
		i++
	}
	return i
}

// names returns the strings of a list, and "" for a *.
func names(nodes []*ast.Node) []string {
	return xslices.Map(nodes, func(n *ast.Node) string { return n.GetString_().GetSval() })
}
