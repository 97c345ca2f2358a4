package keyset

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// A scan of the table would hold up all lookups of its batch.
func TestALookupNeverScans(t *testing.T) {
	lookup := func(d sqldialect.Dialect, class Type, origin, value string) *Lookup {
		f := Field{SQL: "t.id", class: class, origin: Origin{Name: origin}}
		f.Name, f.Type = "id", class
		r := Relation{Dialect: d, Fields: []Field{f}, Unique: []int{0}, Keyed: true}
		return r.Lookup(Request{Where: []Filter{{Column: "id", Value: value}}, Limit: 1})
	}
	assert.NotNil(t, lookup(sqldialect.PostgreSQL, Integer, "", "1"))
	assert.NotNil(t, lookup(sqldialect.SQLite, Text, "", "a"))
	assert.Nil(t, lookup(sqldialect.PostgreSQL, Integer, "", "99999999999999999999"))
	assert.Nil(t, lookup(sqldialect.PostgreSQL, Other, "", "a"))
	assert.Nil(t, lookup(sqldialect.SQLite, Text, "citext", "a"))
}
