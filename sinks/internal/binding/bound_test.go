package binding_test

import (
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
		query, then, want string // want is a part of the SELECT for the source, or of the error
	}{
		{"SELECT x, z FROM a, b", "a x y, b z y x", `(SELECT "z" FROM "public"."b")`},
		{"SELECT * FROM a", "a x y money", `"x", "y" FROM`},
		{"SELECT * FROM a", "a x y more", `"x", "y" FROM`},
		{"SELECT * FROM a", "a x -", "SELECT * FROM a"},
		{correlated, "a x y more, b z y", correlated},
		{correlated, "a x y, b z y x", `(SELECT "z" FROM "public"."b")`},
		{"SELECT y FROM a WHERE x IN (SELECT y FROM b)", "a x y, b z -", `no longer has the column "y"`},
		{"SELECT x FROM a NATURAL JOIN b", "a x y z, b z y", `(SELECT "id", "y" FROM "public"."b")`},
		{"SELECT r FROM a AS t (p, q, r)", "a x renamed", "a AS t (p, q, r)"},
		{"SELECT x FROM a", "a second y; c third y", `(SELECT "third" AS "x" FROM "public"."c") AS "a"`},
		{"SELECT x FROM a", "a old y new; a old y x", "SELECT x FROM a"},
		{"SELECT x FROM a", "a old y x; a old y -", `no column "x"`},
		{"SELECT x FROM a", "old x y; old x y, a x", "SELECT x FROM a"},
		{"SELECT x FROM a", "a second y; a old y second", `"second" AS "x"`},
		{"SELECT x FROM a", "c x y; old x y, c x", `FROM "public"."c"`},
		{"SELECT y - x FROM a", "a old x", `no column "y"`},
		{"SELECT * FROM a", "a - x", "SELECT * FROM a"},
		{"SELECT y FROM a UNION ALL SELECT y FROM b", "old x y, a z y", `no longer has the table "b"`},
	} {
		f, unbound, err := read(fileOf(c.query))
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
