package sqllex

import (
	"slices"
	"strings"
)

// Kind is the class of a token.
type Kind int

// The kinds of tokens.
const (
	None        Kind = iota // of the zero Token
	Symbol                  // an operator or punctuation
	Word                    // a keyword, or a name without quotes; also the prefix of x'00' or N'a'
	Quoted                  // a name in quotes, or in SQLite's brackets
	Number                  // such as 1, 1.50, 1e3 or 0xff
	String                  // on MySQL also "a", which is a name under ANSI_QUOTES
	Placeholder             // such as ?, $1 or SQLite's :name
	Comment                 // without the line break that ends it
	Executable              // a comment that MySQL may execute: from /*! or /*M! to the first */
)

// Token is a piece of SQL.
type Token struct {
	Kind         Kind
	Text         string // as it is written
	Start        int    // offset in bytes
	Unterminated bool   // the SQL ends before the token's closing delimiter
}

// End returns the offset after the token.
func (t Token) End() int { return t.Start + len(t.Text) }

// Is reports whether the token is one of some keywords or symbols. It ignores the case of ASCII letters.
func (t Token) Is(words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return len(word) == len(t.Text) && strings.EqualFold(word, t.Text) })
}

// IsName reports whether the token is a word or a quoted name.
func (t Token) IsName() bool { return t.Kind == Word || t.Kind == Quoted }

// IsComment reports whether the token is a comment, executable or not.
func (t Token) IsComment() bool { return t.Kind == Comment || t.Kind == Executable }

// Content returns a name, a string or an executable comment without its delimiters. Doubled quotes
// become single, and backslash escapes stay as they are. Other tokens are returned as they are written.
func (t Token) Content() string {
	switch {
	case t.Unterminated:
		return t.Text
	case t.Kind == Executable:
		_, code, _ := strings.Cut(strings.TrimSuffix(t.Text, "*/"), "!")
		return strings.TrimLeft(code, "0123456789") // the oldest version that executes the code
	case t.Kind != Quoted && t.Kind != String:
		return t.Text
	case t.Text[0] == '$':
		tag := strings.IndexByte(t.Text[1:], '$') + 2
		return t.Text[tag : len(t.Text)-tag]
	}
	text := strings.TrimLeft(t.Text, "EeUu&")
	quote := text[len(text)-1:]
	return strings.ReplaceAll(text[1:len(text)-1], quote+quote, quote)
}
