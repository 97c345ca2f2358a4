package sourcetypes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// spot describes a place in a SELECT. PostgreSQL's trees have no offsets.
type spot struct {
	word   string // the name of a function, an operator or a keyword; may be ""
	column string // that is read there; may be ""

	literal string // with its quotes; instead of the others
}

// String returns the subject of a message.
func (s spot) String() string {
	switch {
	case s.column == "" && s.word == "":
		return "a conversion"
	case s.column == "":
		return s.word
	case s.word == "":
		return fmt.Sprintf("the conversion of %q", s.column)
	}
	return fmt.Sprintf("%s with %q", s.word, s.column)
}

// offsetIn returns the offset of the word that is nearest to the column. Without the word, it is that of
// the column, or else -1.
func (s spot) offsetIn(query string) int {
	all := tokensOf(query)
	first, _, _ := strings.Cut(s.word, " ")
	words := positions(all, cmp.Or(s.literal, first))
	columns := positions(all, s.column)
	if len(words) == 0 {
		words = columns
	}
	if len(words) == 0 {
		return -1
	}
	distance := func(word int) int {
		least := len(all)
		for _, column := range columns {
			least = min(least, max(word-column, column-word))
		}
		return least
	}
	return all[slices.MinFunc(words, func(a, b int) int { return distance(a) - distance(b) })].offset
}

type token struct {
	offset int
	text   string // of a name, without its quotes
}

// tokensOf returns the tokens of a query, or none if it is malformed.
func tokensOf(query string) []token {
	scanned, err := oliphant.Scan(query)
	if err != nil {
		return nil
	}
	var all []token
	for _, t := range scanned.Tokens {
		all = append(all, token{int(t.Start), strings.Trim(query[t.Start:t.End], `"`)})
	}
	return all
}

func positions(tokens []token, text string) (found []int) {
	for i, t := range tokens {
		if strings.EqualFold(t.text, text) {
			found = append(found, i)
		}
	}
	return found
}

// wordAt returns the token at the position of one of PostgreSQL's errors, which counts characters from 1.
func wordAt(query string, position int32) string {
	runes := []rune(query)
	if position < 1 || int(position) > len(runes) {
		return ""
	}
	offset := len(string(runes[:position-1]))
	return xslices.Find(tokensOf(query), func(t token) bool { return t.offset >= offset }).text
}
