package guard

import (
	"cmp"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// allowed are the first words of statements that only read and write rows. All others
// are refused, for example DDL, settings, locks and statements that end a transaction.
// Unlike a list of forbidden words, this list stays right when a database gets new
// statements.
var allowed = map[string]bool{
	"SELECT": true, "INSERT": true, "UPDATE": true, "DELETE": true, "REPLACE": true, "MERGE": true,
	"WITH": true, "VALUES": true, "EXPLAIN": true,
}

// Verb returns an error unless the text begins with a statement that reads or writes
// rows. That is enough if the server accepts only one statement in a text, as MySQL
// and PostgreSQL do. There, only the server knows for certain where a quoted text
// ends.
func Verb(d sqldialect.Dialect, query string) error {
	s := scanner{dialect: d, text: query}
	return s.verb()
}

// Statement returns an error unless the text is exactly one statement that reads or
// writes rows, in the syntax of SQLite. SQLite would execute several.
func Statement(query string) error {
	s := scanner{dialect: sqldialect.SQLite, text: query}
	if err := s.verb(); err != nil {
		return err
	}
	if s.statement(); !s.end() {
		return &EscapeError{"a text has several statements: execute each of them alone"}
	}
	return nil
}

func (s *scanner) verb() error {
	s.space()
	word := s.word()
	if !allowed[word] {
		return &EscapeError{describe(word) + " is not allowed here: use SELECT, INSERT, UPDATE, DELETE, REPLACE, MERGE, WITH or VALUES"}
	}
	return nil
}

func describe(word string) string {
	return cmp.Or(word, "a text without a statement")
}

// scanner finds the ends of statements. For that, it has to know quotes and comments.
// It runs for every statement of a handler, so it reads less than package sqllex would.
type scanner struct {
	dialect sqldialect.Dialect
	text    string
	at      int
}

// end skips separators, and reports whether nothing else follows.
func (s *scanner) end() bool {
	for {
		s.space()
		if s.at >= len(s.text) {
			return true
		}
		if s.text[s.at] != ';' {
			return false
		}
		s.at++
	}
}

// space skips white space, comments and opening parentheses.
func (s *scanner) space() {
	const byteOrderMark = "\uFEFF"
	for s.at < len(s.text) {
		switch {
		case strings.IndexByte(" \t\r\n\f\v(", s.text[s.at]) >= 0:
			s.at++
		case s.dialect == sqldialect.SQLite && s.sees(byteOrderMark):
			s.at += len(byteOrderMark)
		case !s.skipComment():
			return
		}
	}
}

func (s *scanner) sees(prefix string) bool { return strings.HasPrefix(s.text[s.at:], prefix) }

func (s *scanner) skipComment() bool {
	mysql := s.dialect == sqldialect.MySQL
	postgres := s.dialect == sqldialect.PostgreSQL
	switch {
	case mysql && (s.sees("/*!") || s.sees("/*M!")):
		return false // not a comment: MySQL executes its content
	case s.sees("--"), mysql && s.sees("#"):
		for s.at < len(s.text) && s.text[s.at] != '\n' && (s.text[s.at] != '\r' || !postgres) {
			s.at++
		}
	case s.sees("/*"):
		s.at += 2
		for depth := 1; depth > 0 && s.at < len(s.text); s.at++ {
			if s.sees("*/") {
				depth--
				s.at++
			} else if postgres && s.sees("/*") {
				depth++
				s.at++
			}
		}
	default:
		return false
	}
	return true
}

// skipQuoted moves from an opening quote behind the closing one, or to the end if there is none.
func (s *scanner) skipQuoted(closing string) {
	_, rest, _ := strings.Cut(s.text[s.at+1:], closing)
	s.at = len(s.text) - len(rest)
}

func (s *scanner) word() string {
	from := s.at
	for s.at < len(s.text) && (s.text[s.at]|0x20 >= 'a' && s.text[s.at]|0x20 <= 'z') {
		s.at++
	}
	return strings.ToUpper(s.text[from:s.at])
}

// statement moves to the next ';' outside of quotes and comments, or to the end.
func (s *scanner) statement() {
	for s.at < len(s.text) {
		switch c := s.text[s.at]; c {
		case ';':
			return
		case '\'', '"', '`':
			s.skipQuoted(string(c))
		case '[':
			s.skipQuoted("]")
		case '-', '/':
			if !s.skipComment() {
				s.at++
			}
		default:
			s.at++
		}
	}
}
