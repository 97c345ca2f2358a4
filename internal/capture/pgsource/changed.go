package pgsource

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// Changed returns why the log can't continue with some columns of a table, or "". now may be nil.
// A table that continues may need [Repairs].
func Changed(was, now *capture.Table, columns []int) string {
	name := showTable(was.TableName)
	if now == nil {
		return name + " was dropped or renamed"
	}
	if reason := tableChanged(was, now); reason != "" {
		return name + " " + reason
	}
	for _, number := range slices.Concat(was.Key, columns) {
		if c := was.Numbered(number); c != nil {
			if reason := columnChanged(was, now, number); reason != "" {
				return fmt.Sprintf("column %s of %s %s", show(c.Name), name, reason)
			}
		}
	}
	return ""
}

// MayOmit reports whether a slot that has streamed for some tables can't be trusted with those of the state.
// Before 15.13, 16.9 and 17.5, a transaction that writes to a table while it is being published makes the stream
// omit all later changes of that table. A new slot begins after such transactions.
func (s *State) MayOmit(was *capture.Catalog) bool {
	corrected := map[int]int{15: 13, 16: 9, 17: 5}
	if major, minor := s.Database.Version/10000, s.Database.Version%10000; minor >= corrected[major] {
		return false
	}
	return slices.ContainsFunc(s.Tables, func(now capture.Table) bool {
		return now.Identity.Membership != 0 && !slices.ContainsFunc(was.Tables, func(t capture.Table) bool {
			return t.Identity.Membership == now.Identity.Membership && t.Identity.PublicationVersion == now.Identity.PublicationVersion
		})
	})
}

func tableChanged(was, now *capture.Table) string {
	a, b := &was.Identity, &now.Identity
	switch {
	case a.OID != b.OID:
		return "was replaced by another table"
	case was.TableName != now.TableName && copying(was), was.TableName == now.TableName && unexplained(a.Name, b.Name):
		return "was renamed"
	case b.Inherited && (!a.Inherited || now.Refusal != ""):
		return "was inherited from"
	case now.Refusal != "":
		return "can't be captured any more"
	case !slices.Equal(was.Key, now.Key):
		return "has another key"
	case a.Publication != b.Publication || a.PublicationVersion != b.PublicationVersion:
		return "may have lost changes, because the publication was changed"
	case a.Membership != b.Membership:
		return "was not in the publication all the time"
	}
	return ""
}

func columnChanged(was, now *capture.Table, number int) string {
	old, current := was.Numbered(number), now.Numbered(number)
	if current == nil {
		return "was dropped"
	}
	a, b := columnIdentity(was, number), columnIdentity(now, number)
	switch {
	case confusable(was, now, number):
		return "was renamed during a copy, or may have swapped names with another column"
	case !keepsValues(was, now, number):
		return "has another type, or its type was changed"
	case old.Refusal != current.Refusal:
		return "was redefined"
	case a.Version != b.Version && (a.Default == 0 || a.Default != b.Default) && allRewritten(&was.Identity, &now.Identity):
		// Only ALTER COLUMN … USING changes values. It rewrites the table, and stores the default again.
		return "was altered, and the table was rewritten"
	}
	return ""
}

// unexplained reports whether a catalog row was written, and no harmless field says why.
func unexplained(was, now capture.RowVersion) bool {
	return was.Xmin != now.Xmin && was.Harmless == now.Harmless
}

// rewritten reports whether ALTER TABLE may have written a relation again. VACUUM FULL, CLUSTER and TRUNCATE also
// give it a new file, but keep its TOAST table, if it has one.
func rewritten(was, now capture.Relation) bool {
	return was.File != now.File && (was.Toast == 0 || was.Toast != now.Toast)
}

// allRewritten reports whether ALTER TABLE may have written a whole table again: no leaf has stayed as it was.
func allRewritten(was, now *capture.Identity) bool {
	before := byOID(was.Relations)
	relinked := map[uint32]bool{}
	for _, r := range now.Relations {
		relinked[r.OID] = relinked[r.Parent] || before[r.OID].Link != r.Link
		if r.Leaf && !relinked[r.OID] && !rewritten(before[r.OID], r) {
			return false
		}
	}
	return true
}

func byOID(relations []capture.Relation) map[uint32]capture.Relation {
	found := make(map[uint32]capture.Relation, len(relations))
	for _, r := range relations {
		found[r.OID] = r
	}
	return found
}

func columnIdentity(t *capture.Table, number int) capture.ColumnIdentity {
	return xslices.Find(t.Identity.Columns, func(c capture.ColumnIdentity) bool { return c.Number == number })
}

// keepsValues reports whether a column's values have the same text in its present type, unless the table was
// rewritten. A key must also keep its order, in which a copy reads.
func keepsValues(was, now *capture.Table, number int) bool {
	old, current := &was.Numbered(number).Type, &now.Numbered(number).Type
	a, b := columnIdentity(was, number), columnIdentity(now, number)
	return current.Holds(old) && (a.Parts == b.Parts || slices.Contains(b.Enum.Earlier, a.Parts)) &&
		(current.ComparesLike(old) || !slices.Contains(was.Key, number))
}
