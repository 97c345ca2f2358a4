package spelling

import (
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// token is what the parser needs to know of an [sqllex.Token].
type token struct {
	text  string // as the catalog has it, if it is a name
	word  string // as it is written, in lower case
	name  bool
	place string // of a placeholder: its number from 1, or its name
}

func tokens(d sqldialect.Dialect, query string) (all []token) {
	postgres := d == sqldialect.PostgreSQL
	places := 0
	lexed := sqllex.Scan(d, query)
	for i, l := range lexed {
		// On MySQL, "a" is a name under ANSI_QUOTES.
		t := token{text: l.Content(), word: strings.ToLower(l.Text), name: l.IsName() || l.Text[0] == '"'}
		switch before := lexed.At(i - 1); {
		case l.Kind == sqllex.Word && before.Is("@", ":") && before.End() == l.Start: // a named argument, which the driver replaces
			all[len(all)-1].place = l.Text
			continue
		case l.Text == "?" && !postgres:
			places++
			t.place = strconv.Itoa(places)
		case l.Kind == sqllex.Placeholder:
			t.place = l.Text[1:]
			n, _ := strconv.Atoi(t.place) // 0 for a name
			places = max(places, n)
		case l.Kind == sqllex.Word && postgres:
			t.text = t.word
		}
		all = append(all, t)
	}
	return all
}
