// Package sqlcases has the queries that every scanner of SQL in Waltz must split correctly. The tests of
// package sqllex prove on real databases that the queries mean what the cases say.
package sqlcases

import (
	"math/rand/v2"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Case is a query that selects one string under a name.
type Case struct {
	Gap          string // white space or a comment, which stands around each token
	String, Name Literal
}

// Literal is a string or a name.
type Literal struct{ SQL, Value string }

// Tokens returns the tokens of the query.
func (c Case) Tokens() []string { return []string{"SELECT", c.String.SQL, "AS", c.Name.SQL} }

// SQL returns the query.
func (c Case) SQL() string { return c.Gap + strings.Join(c.Tokens(), c.Gap) + c.Gap }

// Dialects returns all dialects.
func Dialects() []sqldialect.Dialect {
	return []sqldialect.Dialect{sqldialect.SQLite, sqldialect.PostgreSQL, sqldialect.MySQL}
}

// Of returns the cases of a dialect, always the same ones. They have each form of comment, string and
// name, filled with what begins or ends the other forms.
func Of(d sqldialect.Dialect) []Case {
	g := generator{d, rand.New(rand.NewPCG(1, uint64(d)))}
	all := make([]Case, 500)
	for i := range all {
		all[i] = Case{Gap: pick(g, g.gaps()), String: pick(g, g.strings()), Name: pick(g, g.names())}
	}
	return all
}

type generator struct {
	dialect sqldialect.Dialect
	random  *rand.Rand
}

func pick[T any](g generator, from []T) T { return from[g.random.IntN(len(from))] }

var pieces = []string{"'", `"`, "`", `\`, ";", "--", "-- ", "#", "/*", "*/", "$$", "$b$", "[", "]", "(", ")", "\r", "\n", "é", " SELECT ", " COMMIT "}

// content returns random pieces, without some delimiters.
func (g generator) content(without ...string) (text string) {
	for range g.random.IntN(5) {
		text += pick(g, pieces)
	}
	for _, delimiter := range without {
		text = strings.ReplaceAll(text, delimiter, "_")
	}
	return text
}

func (g generator) gaps() []string {
	common := []string{" ", "\r", "\t\f\r\n", "/**/", "/***/", "--\n", "--\r\n"}
	block := g.content("*/") + " */"
	line := g.content("\n") + "\n"
	switch g.dialect {
	case sqldialect.PostgreSQL:
		flat := " " + g.content("/*", "*/") + " "
		line = g.content("\n", "\r")
		return append(common, "/*"+flat+"*/", "/*!"+flat+"*/", "/* /*"+flat+"*/"+flat+"*/", "/*/*/**/*/*/", "--"+line+"\n", "--"+line+"\r")
	case sqldialect.MySQL:
		return append(common, "/*"+block, "/*m!"+block, "-- "+line, "--\r"+line, "--\x7f"+line, "#"+line, "\v")
	}
	return append(common, "/*"+block, "/*!"+block, "--"+line, " \uFEFF")
}

func (g generator) strings() []Literal {
	value := g.content()
	escaped := strings.NewReplacer(`\`, `\\`, `'`, `\'`, `"`, `\"`).Replace(value)
	mixed := quoted("'", strings.ReplaceAll(value, `\`, `\\`)).SQL
	switch g.dialect {
	case sqldialect.PostgreSQL:
		plain := g.content("$")
		return []Literal{
			quoted("'", value),
			{"E'" + escaped + "'", value},
			{"e" + mixed, value},
			{"U&" + mixed, value},
			{"$$" + plain + "$$", plain},
			{"$ä1$" + value + "$ä1$", value},
		}
	case sqldialect.MySQL:
		return []Literal{{mixed, value}, {"'" + escaped + "'", value}, {`"` + escaped + `"`, value}}
	}
	return []Literal{quoted("'", value)}
}

func (g generator) names() []Literal {
	word := pick(g, []string{"größe", "a$b$", "_1", "e", "名前", "a\u00a0b"})
	value := "n" + g.content()
	switch g.dialect {
	case sqldialect.PostgreSQL:
		return []Literal{{word, word}, quoted(`"`, value), {`u&"a;"`, "a;"}}
	case sqldialect.MySQL:
		return []Literal{{word, word}, quoted("`", value), {"2fa", "2fa"}}
	}
	bracketed := "n" + g.content("]")
	return []Literal{{word, word}, quoted(`"`, value), quoted("`", value), {"[" + bracketed + "]", bracketed}}
}

func quoted(quote, value string) Literal {
	return Literal{quote + strings.ReplaceAll(value, quote, quote+quote) + quote, value}
}
