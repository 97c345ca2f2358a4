package binding_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/binding"
)

// migrated returns a catalog such as "a x y, b z". Tables and columns are identified by their places. A - is
// a dropped column, and those named generated and money can't be mirrored.
func migrated(tables string, names capture.Names) *capture.Catalog {
	c := &capture.Catalog{Database: capture.Database{SearchPath: []string{"public"}}, Names: names}
	for i, text := range strings.Split(tables, ",") {
		words := strings.Fields(text)
		t := table{"public", words[0], "!id:int4", ""}.described()
		t.Identity.OID = uint32(i + 1)
		for j, name := range words[1:] {
			column := capture.Column{Number: j + 10, Name: name, Type: t.Columns[0].Type}
			if name == "generated" {
				column.Refusal = "it is generated"
			}
			if name == "money" {
				column.Type.Name = name
			}
			if name != "-" {
				t.Columns = append(t.Columns, column)
			}
		}
		c.Tables = append(c.Tables, t)
	}
	return c
}

func TestNamesStayBound(t *testing.T) {
	const correlated = "SELECT x FROM a WHERE EXISTS (SELECT FROM b WHERE z = x)"
	for _, c := range []struct {
		edition           int
		query, then, want string // want is a part of the SELECT for the source, or of the error
	}{
		{1, "SELECT x, z FROM a, b", "a x y, b z y x", `(SELECT "z" FROM "public"."b")`},
		{1, "SELECT * FROM a", "a x y more", "SELECT * FROM a"},
		{1, "SELECT * FROM a", "a x y more; a x y more generated", `"y", "more" FROM`},
		{1, "SELECT * FROM a", "a x y money", `"x", "y" FROM`},
		{1, "SELECT x FROM a", "a renamed y", `"renamed" AS "x", so that`},
		{1, "SELECT x FROM a", "c x y", "is now public.c"},
		{2, "SELECT * FROM a", "a x y more", `"x", "y" FROM`},
		{2, "SELECT * FROM a", "a x -", "SELECT * FROM a"},
		{2, correlated, "a x y more, b z y", correlated},
		{2, correlated, "a x y, b z y x", `(SELECT "z" FROM "public"."b")`},
		{2, "SELECT y FROM a WHERE x IN (SELECT y FROM b)", "a x y, b z -", `no longer has the column "y"`},
		{2, "SELECT x FROM a NATURAL JOIN b", "a x y z, b z y", `(SELECT "id", "y" FROM "public"."b")`},
		{2, "SELECT r FROM a AS t (p, q, r)", "a x renamed", "a AS t (p, q, r)"},
		{2, "SELECT x FROM a", "a second y; c third y", `(SELECT "third" AS "x" FROM "public"."c") AS "a"`},
		{2, "SELECT x FROM a", "a old y new; a old y x", "SELECT x FROM a"},
		{2, "SELECT x FROM a", "a old y x; a old y -", `no column "x"`},
		{2, "SELECT x FROM a", "old x y; old x y, a x", "SELECT x FROM a"},
		{2, "SELECT x FROM a", "a second y; a old y second", `"second" AS "x"`},
		{2, "SELECT x FROM a", "c x y; old x y, c x", `FROM "public"."c"`},
		{2, "SELECT y - x FROM a", "a old x", `no column "y"`},
		{2, "SELECT * FROM a", "a - x", "SELECT * FROM a"},
		{2, "SELECT y FROM a UNION ALL SELECT y FROM b", "old x y, a z y", `no longer has the table "b"`},
	} {
		f, unbound, err := read(fmt.Sprintf("edition: %d\n%s", c.edition, fileOf(c.query)))
		require.NoError(t, err)
		now := migrated("a x y, b z y", nil)
		for tables := range strings.SplitSeq(c.then, ";") {
			now = migrated(tables, binding.Files{f}.Names(now))
		}
		b, err := f.Bind(now)
		if err != nil {
			assert.Contains(t, strings.Split(err.Error(), "\n")[0], c.want, c)
			continue
		}
		s, err := f.Compile(unbound, b, 1, sqldialect.PostgreSQL)
		require.NoError(t, err, c)
		assert.Contains(t, s.Selects.Selects[0].Original, c.want, c)
	}
}
