// Package sqllex splits SQL into tokens as SQLite, PostgreSQL, MariaDB and MySQL do. It is pure, knows
// no grammar, and accepts any input: mistakes are left for the database to report.
//
// The lexer assumes the servers' default settings: standard_conforming_strings on PostgreSQL, and no
// NO_BACKSLASH_ESCAPES on MySQL. It reads ? and $1 as placeholders in every dialect, because Waltz
// translates between them.
package sqllex

import (
	"iter"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// All returns the tokens of some SQL, including its comments. Only white space lies between them.
func All(d sqldialect.Dialect, sql string) iter.Seq[Token] {
	return func(yield func(Token) bool) {
		l := lexer{dialect: d, sql: sql}
		for l.skipSpace(); l.at < len(sql); l.skipSpace() {
			t := Token{Start: l.at}
			t.Kind = l.next()
			t.Text = sql[t.Start:l.at]
			t.Unterminated = l.unterminated
			if !t.IsComment() {
				l.previous = t
			}
			if !yield(t) {
				return
			}
		}
	}
}

type lexer struct {
	dialect sqldialect.Dialect
	sql     string
	at      int // offset of the next byte

	previous     Token // the last token that is not a comment
	escapes      bool  // backslashes were escapes in the last string
	unterminated bool
}

// next consumes one token.
func (l *lexer) next() Kind {
	postgres := l.dialect == sqldialect.PostgreSQL
	mysql := l.dialect == sqldialect.MySQL
	sqlite := l.dialect == sqldialect.SQLite
	switch c, second := l.peek(0), l.peek(1); {
	case c == '#' && mysql, c == '-' && second == '-' && (!mysql || l.peek(2) <= ' ' || l.peek(2) == 0x7f):
		l.skip(func(c byte) bool { return c != '\n' && (c != '\r' || !postgres) })
		return Comment
	case l.take("/*"):
		return l.blockComment()
	case c == '\'', c == '"' && mysql:
		// In PostgreSQL, a string on the next line continues an E'…', with its escapes.
		l.escapes = mysql || l.escapes && l.previous.Kind == String
		return l.quoted(String)
	case c|0x20 == 'e' && second == '\'' && postgres:
		l.at++
		l.escapes = true
		return l.quoted(String)
	case c|0x20 == 'u' && second == '&' && (l.peek(2) == '\'' || l.peek(2) == '"') && postgres:
		l.at += 2
		return l.next()
	case c == '"', c == '`' && !postgres:
		return l.quoted(Quoted)
	case c == '[' && sqlite:
		l.skipPast("]")
		return Quoted
	case c == '?', c == '$' && isDigit(second):
		l.at++
		l.skip(isDigit)
		return Placeholder
	case c == '$' && postgres:
		return l.dollarQuoted()
	case (c == '$' || c == ':' || c == '@') && inWord(second) && sqlite:
		l.at++
		l.skip(inWord)
		return Placeholder
	case c == '.' && mysql && l.previous.IsName() && l.previous.End() == l.at: // as in app.2fa
		return l.symbol()
	case isDigit(c), c == '.' && isDigit(second):
		return l.number()
	case inWord(c):
		l.skip(inWord)
		return Word
	}
	return l.symbol()
}

// blockComment consumes what follows "/*". Only PostgreSQL nests comments.
func (l *lexer) blockComment() Kind {
	kind := Comment
	if l.dialect == sqldialect.MySQL && (l.take("!") || l.take("M!")) {
		kind = Executable
	}
	for depth := 1; depth > 0 && !l.unterminated; {
		switch {
		case l.take("*/"):
			depth--
		case l.dialect == sqldialect.PostgreSQL && l.take("/*"):
			depth++
		default:
			l.skipByte()
		}
	}
	return kind
}

// quoted consumes a string or a name, in which a doubled quote stands for one quote.
func (l *lexer) quoted(kind Kind) Kind {
	quote := l.sql[l.at : l.at+1]
	for l.at++; !l.unterminated; l.skipByte() {
		if l.take(quote) && l.peek(0) != quote[0] {
			break
		}
		if kind == String && l.escapes {
			l.take(`\`)
		}
	}
	return kind
}

// dollarQuoted consumes a string such as $tag$text$tag$, or else only the dollar sign.
func (l *lexer) dollarQuoted() Kind {
	start := l.at
	l.at++
	l.skip(func(c byte) bool { return c != '$' && inWord(c) })
	if !l.take("$") {
		l.at = start + 1
		return Symbol
	}
	l.skipPast(l.sql[start:l.at])
	return String
}

// number consumes a number, or a name of MySQL that begins with a digit.
func (l *lexer) number() Kind {
	if l.peek(0) == '0' && strings.IndexByte("xob", l.peek(1)|0x20) >= 0 {
		l.skip(inWord)
		return Number
	}
	start := l.at
	inDigits := func(c byte) bool { return isDigit(c) || c == '_' && l.dialect != sqldialect.MySQL }
	l.skip(inDigits)
	if l.take(".") {
		l.skip(inDigits)
	}
	signed := l.peek(1) == '+' || l.peek(1) == '-'
	switch {
	case l.peek(0)|0x20 == 'e' && (isDigit(l.peek(1)) || signed && isDigit(l.peek(2))):
		l.at += 2
		l.skip(inDigits)
	case l.dialect == sqldialect.MySQL && inWord(l.peek(0)) && !strings.Contains(l.sql[start:l.at], "."):
		l.skip(inWord)
		return Word
	}
	return Number
}

// operators are the symbols of several bytes. PostgreSQL's further operators are split.
var operators = []string{"<=>", "->>", "<=", ">=", "<>", "!=", "==", "||", "<<", ">>", "->", "::", "&&"}

func (l *lexer) symbol() Kind {
	for _, operator := range operators {
		if l.take(operator) {
			return Symbol
		}
	}
	l.at++
	return Symbol
}

// skipSpace consumes white space. For SQLite, that includes byte order marks.
func (l *lexer) skipSpace() {
	l.skip(isSpace)
	for l.dialect == sqldialect.SQLite && l.take("\uFEFF") {
		l.skip(isSpace)
	}
}

// peek returns a byte ahead, or 0 after the end.
func (l *lexer) peek(ahead int) byte {
	if l.at+ahead >= len(l.sql) {
		return 0
	}
	return l.sql[l.at+ahead]
}

// take consumes a prefix, if it comes next.
func (l *lexer) take(prefix string) bool {
	found := strings.HasPrefix(l.sql[l.at:], prefix)
	if found {
		l.at += len(prefix)
	}
	return found
}

// skip consumes the bytes of a class.
func (l *lexer) skip(in func(byte) bool) {
	for l.at < len(l.sql) && in(l.sql[l.at]) {
		l.at++
	}
}

// skipByte consumes a byte of a token that still needs its closing delimiter.
func (l *lexer) skipByte() {
	l.unterminated = l.at == len(l.sql)
	l.at = min(l.at+1, len(l.sql))
}

func (l *lexer) skipPast(delimiter string) {
	for !l.unterminated && !l.take(delimiter) {
		l.skipByte()
	}
}

func isSpace(c byte) bool { return c <= ' ' }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func inWord(c byte) bool {
	return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' || c == '$' || c >= 0x80
}
