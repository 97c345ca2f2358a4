package pgsource

import (
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
)

// keyCharactersMax is how many characters always fit into an entry of PostgreSQL's indexes, beside other columns.
const keyCharactersMax = 520

// CanRekey reports whether a table has a key of other columns, by which the stream and all targets can also
// identify its earlier rows. Those may have values that the source has never had to index.
func CanRekey(was, now *capture.Table) bool {
	characters := 0
	for _, number := range now.Key {
		t := &now.Numbered(number).Type
		if t.Is("varchar") || t.Is("bpchar") || t.Is("text") {
			characters += int(t.Modifier)
			if t.Modifier < 0 || characters > keyCharactersMax {
				return false
			}
		}
		if !portable(t, true) || t.Is("numeric") { // a target may have rounded it
			return false
		}
	}
	partial := func(r capture.Relation) bool { return r.Leaf && r.ReplicaIdentity != identityFull }
	return !slices.Equal(was.Key, now.Key) && !slices.ContainsFunc(now.Identity.Relations, partial)
}
