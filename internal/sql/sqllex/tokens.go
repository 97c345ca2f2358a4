package sqllex

import (
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Tokens is a run of tokens without comments. The methods with a pointer receiver consume its beginning.
type Tokens []Token

// Scan returns the tokens of some SQL without its comments.
func Scan(d sqldialect.Dialect, sql string) Tokens {
	return slices.DeleteFunc(slices.Collect(All(d, sql)), Token.IsComment)
}

// Executed is like [Scan], but also returns the code in MySQL's executable comments and in PostgreSQL's
// DO blocks. The offsets of such tokens are relative to that code.
func Executed(d sqldialect.Dialect, sql string) (all Tokens) {
	for t := range All(d, sql) {
		n := len(all)
		afterDo := all.At(n-1).Is("do") || all.At(n-3).Is("do") && all.At(n-2).Is("language")
		switch {
		case t.Kind == Executable, t.Kind == String && afterDo && d == sqldialect.PostgreSQL:
			all = append(all, Scan(d, t.Content())...)
		case t.Kind != Comment:
			all = append(all, t)
		}
	}
	return all
}

// WithoutComments returns some SQL with spaces instead of its comments. All offsets stay the same.
func WithoutComments(d sqldialect.Dialect, sql string) string {
	out := []byte(sql)
	for t := range All(d, sql) {
		if t.IsComment() {
			copy(out[t.Start:], strings.Repeat(" ", len(t.Text)))
		}
	}
	return string(out)
}

// Words returns all runs of letters, digits and underscores in lower case, even those in strings and
// comments. It is for checks that must not miss a plain name, whatever the SQL means.
func Words(sql string) []string {
	return strings.FieldsFunc(strings.ToLower(sql), func(r rune) bool {
		return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r)
	})
}

// At returns a token, or the zero Token if the index is out of range.
func (ts Tokens) At(i int) Token {
	if i < 0 || i >= len(ts) {
		return Token{}
	}
	return ts[i]
}

// Index returns the index of the first of some keywords or symbols, or else len(ts). It skips what is in
// parentheses or brackets, and names after a dot.
func (ts Tokens) Index(words ...string) int {
	depth := 0
	for i, t := range ts {
		switch {
		case depth == 0 && t.Is(words...) && (t.Kind == Symbol || !ts.At(i-1).Is(".")):
			return i
		case t.Is("(", "["):
			depth++
		case t.Is(")", "]"):
			depth--
		}
	}
	return len(ts)
}

// Cut returns the tokens before and after the one that [Tokens.Index] finds.
func (ts Tokens) Cut(words ...string) (before, after Tokens) {
	i := ts.Index(words...)
	return ts[:i], ts[min(i+1, len(ts)):]
}

// Split cuts at each separator.
func (ts Tokens) Split(separator string) (parts []Tokens) {
	for len(ts) > 0 {
		var part Tokens
		part, ts = ts.Cut(separator)
		parts = append(parts, part)
	}
	return parts
}

// Take consumes a sequence of keywords or symbols, if all of them come next.
func (ts *Tokens) Take(sequence ...string) bool {
	for i, word := range sequence {
		if !ts.At(i).Is(word) {
			return false
		}
	}
	*ts = (*ts)[len(sequence):]
	return true
}

// Skip consumes tokens as long as they are among some keywords or symbols.
func (ts *Tokens) Skip(words ...string) {
	for ts.At(0).Is(words...) {
		*ts = (*ts)[1:]
	}
}

// TakeName consumes a name such as schema.table, and returns its last two parts. A missing part is the
// zero Token. Strings count as names, as they do in SQLite and under MySQL's ANSI_QUOTES.
func (ts *Tokens) TakeName() (qualifier, name Token) {
	for more := true; more && (ts.At(0).IsName() || ts.At(0).Kind == String); more = ts.Take(".") {
		qualifier = name
		name = ts.At(0)
		*ts = (*ts)[1:]
	}
	return qualifier, name
}
