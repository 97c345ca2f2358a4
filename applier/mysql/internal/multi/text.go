// Package multi joins statements of MariaDB and MySQL into multi-statement texts, which take one round trip.
//
// A connection that accepts such texts would also run "DELETE FROM t; COMMIT" as two statements. And a
// quote that one text leaves open would turn the next statement's values into code. So a text is joined
// only if the server, under every sql_mode, and the driver, which writes the values into it, agree on
// where its quotes and comments end. Any other text goes alone. If it could be several statements, the
// server must prepare it first, because it prepares only one.
package multi

import (
	"database/sql/driver"
	"encoding/json"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/merge"
	"github.com/waltz-log/waltz/applier/internal/tableuse"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// Separator stands between two statements. The first one may end with a line comment.
const Separator = "\n;"

// Statement is a text that is one statement for certain, whatever its arguments are.
type Statement struct {
	Text         string // without a semicolon at its end
	Placeholders int
	Insert       *merge.Insert // nil unless it may be merged with its neighbours
}

// Parse reports whether a text can be joined with others.
func Parse(text string) (Statement, bool) {
	s := Statement{Text: trimEnd(text)}
	if strings.ContainsRune(s.Text, 0) {
		return s, false
	}

	for t := range sqllex.All(sqldialect.MySQL, s.Text) {
		if !unambiguous(t) {
			return s, false
		}
		if t.Kind == sqllex.Placeholder {
			s.Placeholders++
		}
	}
	return s, true
}

// trimEnd removes what the server ignores, too.
func trimEnd(text string) string { return strings.TrimRight(text, "; \t\r\n") }

// unambiguous reports whether all servers and the driver read a token in the same way.
func unambiguous(t sqllex.Token) bool {
	switch {
	case t.Unterminated:
		return false
	case t.IsComment():
		return plainComment(t.Text)
	case t.Kind == sqllex.Quoted:
		return true
	case t.Kind == sqllex.String: // under ANSI_QUOTES, a backslash in double quotes escapes nothing
		return t.Text[0] == '\'' || !strings.Contains(t.Text[:len(t.Text)-1], `\"`)
	}

	// MariaDB's mode MSSQL quotes names with brackets, and MySQL quotes code with dollar signs.
	return !strings.ContainsAny(t.Text[:1], `;[$\`)
}

// plainComment is false for a comment whose beginning or end the driver misses. The server reads the content of
// optimizer hints and executable comments, so those must have no quote, comment, placeholder or separator.
func plainComment(comment string) bool {
	if rest, is := strings.CutPrefix(comment, "--"); is {
		return rest == "" || strings.ContainsAny(rest[:1], " \t\r")
	}

	for _, prefix := range []string{"/*+", "/*!", "/*M!"} {
		if rest, is := strings.CutPrefix(comment, prefix); is {
			return !strings.ContainsAny(strings.TrimSuffix(rest, "*/"), "'\"`[$\\#-/*?;")
		}
	}
	return !strings.HasPrefix(comment, "/*/")
}

// MayBeSeveral reports whether the server could take a text for several statements, after the driver has
// written the arguments into it.
func MayBeSeveral(text string, args []driver.NamedValue) bool {
	if !strings.Contains(trimEnd(text), ";") && !slices.ContainsFunc(args, hasSemicolon) {
		return false
	}

	_, single := Parse(text)
	return !single
}

func hasSemicolon(arg driver.NamedValue) bool {
	switch v := arg.Value.(type) {
	case string:
		return strings.Contains(v, ";")
	case []byte:
		return slices.Contains(v, ';')
	case json.RawMessage:
		return slices.Contains(v, ';')
	}
	return false
}

// Cache remembers the results of [Parse]. Its zero value is ready, and it is safe for concurrent use.
type Cache struct{ texts tableuse.Cache[parsed] }

type parsed struct {
	Statement
	single bool
}

// Parse is like the function [Parse].
func (c *Cache) Parse(text string) (Statement, bool) {
	p := c.texts.Get(text, func(text string) parsed {
		s, single := Parse(text)
		return parsed{s, single}
	})
	return p.Statement, p.single
}
