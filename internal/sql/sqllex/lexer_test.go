package sqllex_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/ast"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/test/sqlcases"
)

const (
	sqlite   = sqldialect.SQLite
	postgres = sqldialect.PostgreSQL
	mysql    = sqldialect.MySQL
)

func texts(tokens sqllex.Tokens) (all []string) {
	for _, t := range tokens {
		all = append(all, t.Text)
	}
	return all
}

func TestCommentsStringsAndNames(t *testing.T) {
	for _, d := range sqlcases.Dialects() {
		for _, c := range sqlcases.Of(d) {
			tokens := sqllex.Scan(d, c.SQL())
			require.Equal(t, c.Tokens(), texts(tokens), "%s: %q", d, c.SQL())
			require.Equal(t, sqllex.String, tokens[1].Kind, c.String.SQL)
			require.True(t, tokens[3].IsName(), c.Name.SQL)
			require.Equal(t, c.Name.Value, tokens[3].Content())
			if !strings.Contains(c.String.SQL, `\`) {
				require.Equal(t, c.String.Value, tokens[1].Content())
			}
		}
	}
}

func TestKinds(t *testing.T) {
	kinds := []string{"", "symbol", "word", "quoted", "number", "string", "placeholder", "comment", "executable"}
	for _, c := range []struct {
		dialect   sqldialect.Dialect
		sql, want string
	}{
		{mysql, "5--1 --", "number(5) symbol(-) symbol(-) number(1) comment(--)"},
		{mysql, "/*!50000 a*/ /*M! b*/ /*+ c*/", "executable(/*!50000 a*/) executable(/*M! b*/) comment(/*+ c*/)"},
		{mysql, "a.2fa .5 1e-3x 1_a 0xff", "word(a) symbol(.) word(2fa) number(.5) number(1e-3) word(x) word(1_a) number(0xff)"},
		{mysql, "@a<=>$1", "symbol(@) word(a) symbol(<=>) placeholder($1)"},
		{mysql, `'a\`, `string('a\)…`},
		{sqlite, "?2 :a @b $c x'00'", "placeholder(?2) placeholder(:a) placeholder(@b) placeholder($c) word(x) string('00')"},
		{sqlite, "/*/", "comment(/*/)…"},
		{sqlite, "[a", "quoted([a)…"},
		{sqlite, `"a""`, `quoted("a"")…`},
		{postgres, "a[1]#b", "word(a) symbol([) number(1) symbol(]) symbol(#) word(b)"},
		{postgres, "E'a'\n'\\'', '\\'", `string(E'a') string('\'') symbol(,) string('\')`},
		{postgres, "\uFEFFa", "word(\uFEFFa)"},
		{postgres, "$a $a$ $A$", "symbol($) word(a) string($a$ $A$)…"},
		{postgres, "/* /* */", "comment(/* /* */)…"},
	} {
		var got string
		for token := range sqllex.All(c.dialect, c.sql) {
			got += fmt.Sprintf(" %s(%s)", kinds[token.Kind], token.Text)
			if token.Unterminated {
				got += "…"
			}
		}
		assert.Equal(t, c.want, got[1:])
	}
}

// The inputs are random, and mostly not statements. Operators are not compared, and neither are strings
// in a row, which PostgreSQL joins.
func TestTokensEqualThoseOfPostgreSQLsScanner(t *testing.T) {
	pieces := append(strings.Fields(`' ' '' " \ e' U&' u&" $$ $a$ $é$ $1 $ -- /* */ * / - + # [ ; ( a e é _ 1 1.5 1e3 0x1f`), " ", " ", "\n", "\r", "\uFEFF")
	isSymbol := func(text string) bool { return len(text) == 1 && strings.Contains(`\$*/-+#[;(&.`, text) }
	random := rand.New(rand.NewPCG(1, 2))
	compared := 0
	for range 30_000 {
		sql := ""
		for range 1 + random.IntN(8) {
			sql += pieces[random.IntN(len(pieces))]
		}
		code := sqllex.Scan(postgres, sql)
		joined := false
		for i, token := range code {
			joined = joined || token.Kind == sqllex.String && code.At(i+1).Kind == sqllex.String
		}
		if joined {
			continue
		}
		tokens := sqllex.Tokens(slices.Collect(sqllex.All(postgres, sql)))
		unterminated := tokens.At(len(tokens) - 1).Unterminated
		scanned, err := oliphant.Scan(sql)
		if err != nil {
			require.True(t, unterminated || !strings.HasPrefix(err.Error(), "unterminated"), "%q: %v", sql, err)
			continue
		}
		var want []string
		for _, token := range scanned.Tokens {
			if text := sql[token.Start:token.End]; token.Token != ast.Token_Op && !isSymbol(text) {
				want = append(want, text)
			}
		}
		tokens = slices.DeleteFunc(tokens, func(t sqllex.Token) bool { return t.Kind == sqllex.Symbol })
		require.Equal(t, want, texts(tokens), "%q", sql)
		require.False(t, unterminated, "%q", sql)
		compared++
	}
	require.Greater(t, compared, 5000)
}

// The tokens cover everything but white space, in order, and only the last token can be unterminated.
func FuzzTokens(f *testing.F) {
	for _, d := range sqlcases.Dialects() {
		for _, c := range sqlcases.Of(d)[:5] {
			f.Add(c.SQL())
		}
	}
	f.Add("DO $$ a.1e+ /*!1 ' */ $$ /*!*/ U&")
	f.Fuzz(func(t *testing.T, sql string) {
		isSpace := func(r rune) bool { return r <= ' ' || r == '\uFEFF' }
		for _, d := range sqlcases.Dialects() {
			end := 0
			for token := range sqllex.All(d, sql) {
				require.Empty(t, strings.TrimFunc(sql[end:token.Start], isSpace))
				end = token.End()
				require.NotEmpty(t, token.Text)
				require.Equal(t, sql[token.Start:end], token.Text)
				require.LessOrEqual(t, len(token.Content()), len(token.Text))
				require.True(t, !token.Unterminated || end == len(sql))
			}
			require.Empty(t, strings.TrimFunc(sql[end:], isSpace))
			require.False(t, slices.ContainsFunc(sqllex.Executed(d, sql), sqllex.Token.IsComment))
		}
	})
}
