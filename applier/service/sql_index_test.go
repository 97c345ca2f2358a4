package service_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// incompressible returns n random characters. A space follows each word of some length.
func incompressible(n, word int) string {
	r := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, n)
	for i := range text {
		text[i] = byte('a' + r.IntN(26))
		if i%(word+1) == word {
			text[i] = ' '
		}
	}
	return string(text)
}

func TestARowThatAnSQLIndexCannotHoldIsRefusedBeforeTheCommit(t *testing.T) {
	type (
		page struct {
			Plain, Lowered, First, Second, Prefix, Hashed, Words, Element, Partial, Free string
			Listed                                                                       bool
		}
		written struct {
			ID   string
			Page page
		}
		listed struct{ ID string }
	)
	long := incompressible(3200, 3200)

	onEachSystem(t, 1, func(t *testing.T, s site) {
		pages := service.NewTable[string, page]("pages")
		for _, ix := range []service.IndexSQL{
			{PostgreSQL: `("plain")`, SQLite: "(plain)"},
			{PostgreSQL: "(lower(LOWERED))", SQLite: "(lower(lowered))"},
			{PostgreSQL: "(first) INCLUDE (second)"},
			{PostgreSQL: "(left(prefix, 40))", MySQL: "(prefix(40))"},
			{PostgreSQL: "USING hash (hashed)"},
			{PostgreSQL: "USING gin (to_tsvector('simple', words))", MySQL: "FULLTEXT (hashed)"},
			{PostgreSQL: "USING gin (string_to_array(element, ' '))"},
			{PostgreSQL: "(partial) WHERE listed"},
		} {
			pages.SQLIndex("search", ix)
		}
		isPostgreSQL := s.system == "postgresql"
		isMySQL := s.system == "mariadb" && dbtest.IsMySQL()
		if isMySQL {
			pages.SQLIndex("search", service.IndexSQL{MySQL: "((CAST(lowered AS char(40))))"})
		}
		r := s.start(
			service.Apply("written", func(w *service.Writes, e written) { pages.Put(w, e.ID, e.Page) }, pages),
			service.Apply("listed", func(w *service.Writes, e listed) { pages.Update(w, e.ID, func(p *page) { p.Listed = true }) }, pages))

		for i, c := range []struct {
			event   any
			refused bool
		}{
			{written{"a", page{Plain: long[:2692], Lowered: strings.Repeat("ü", 40)}}, false},
			{written{"a", page{Plain: strings.Repeat("compressible ", 2000)}}, false},
			{written{"a", page{Prefix: long, Hashed: long, Words: long, Element: incompressible(9000, 50), Partial: long, Free: long}}, false},
			{listed{"a"}, isPostgreSQL},
			{written{"a", page{Plain: long[:2693]}}, isPostgreSQL},
			{written{"a", page{Lowered: long[:41]}}, isMySQL},
			{written{"b", page{Lowered: long}}, isPostgreSQL || isMySQL},
			{written{"b", page{First: long[:1600], Second: long[1600:]}}, isPostgreSQL},
			{written{"b", page{Element: long}}, isPostgreSQL},
		} {
			err := r.tryPut(c.event)

			if !c.refused {
				require.NoError(t, err, i)
				continue
			}
			require.ErrorContains(t, err, "does not fit the tables", i)
			assert.Equal(t, service.CodeInvalid, r.CodeOf(err), i)
		}

		require.Equal(t, isPostgreSQL, len(r.rows(1, "SELECT id FROM pages")) == 1, "a dry run leaves no row")
		require.Empty(t, s.sql("SELECT 1 FROM waltz_dead_letters"))
	})
}
