package spelling

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// token is a word, a name in quotes, a placeholder or a sign. A text in quotes is the sign '.
type token struct {
	text  string // as the catalog has it, if it is a name
	word  string // in small letters; "" for a name in quotes
	name  bool
	place string // of a placeholder: its number from 1, or its name
}

var lexeme = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|'(?:[^']|'')*'|"[^"]*"|` + "`[^`]*`" + `|::|<=>|[<>!=]=|\|\||\?\d*|[$:@]\w+|[\pL\w][\pL\w$]*|\S`)

var word = regexp.MustCompile(`^[\pL_]`)

func tokens(d sqldialect.Dialect, query string) (all []token) {
	places := 0
	for _, s := range lexeme.FindAllString(query, -1) {
		t := token{text: s, word: strings.ToLower(s)}
		switch c := s[0]; {
		case strings.HasPrefix(s, "--"), strings.HasPrefix(s, "/*"):
			continue
		case c == '\'':
			t.word = "'"
		case len(s) > 1 && (c == '"' || c == '`'):
			t = token{text: s[1 : len(s)-1], name: true}
		case s == "?" && d != sqldialect.PostgreSQL:
			places++
			t.place = strconv.Itoa(places)
		case len(s) > 1 && s != "::" && strings.ContainsRune("?$:@", rune(c)):
			t.place = s[1:]
			n, _ := strconv.Atoi(t.place) // 0 for a name
			places = max(places, n)
		case word.MatchString(s):
			if t.name = true; d == sqldialect.PostgreSQL {
				t.text = t.word
			}
		}
		all = append(all, t)
	}
	return all
}

// quote returns a name for a statement.
func quote(d sqldialect.Dialect, name string) string {
	mark := d.Quote("")[:1]
	return d.Quote(strings.ReplaceAll(name, mark, mark+mark))
}
