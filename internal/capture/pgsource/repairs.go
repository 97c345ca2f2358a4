package pgsource

import (
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
)

// Repairs returns the repairs of was, followed by those that the table needs to continue as now. The new ones lack
// From. truncated has the OIDs of emptied partitions. If the table must be copied instead, reason says why.
func Repairs(was, now *capture.Table, truncated []uint32) (all []capture.Repair, reason string) {
	all = slices.Clone(was.Repairs)
	before, after := byOID(was.Identity.Relations), byOID(now.Identity.Relations)
	var removed, added []uint32
	for _, r := range was.Identity.Relations[1:] {
		stays := after[r.OID].Link == r.Link
		// PostgreSQL keeps a published table from becoming unlogged, but not its partitions.
		if stays && !rewritten(r, after[r.OID]) && !slices.Contains(truncated, r.OID) || slices.Contains(removed, r.OID) {
			continue
		}
		repair := capture.Repair{Relations: subtree(was, r.OID), Region: regionOf(was, r)}
		if repair.Region == nil {
			return nil, showTable(was.TableName) + " has a partition that was removed, truncated or rewritten, and whose bounds a target can't evaluate"
		}
		all = append(all, repair)
		removed = append(removed, repair.Relations...)
	}
	for _, r := range now.Identity.Relations[1:] {
		if before[r.OID].Link != r.Link && !slices.Contains(added, r.OID) {
			repair := capture.Repair{Relations: subtree(now, r.OID)}
			if slices.ContainsFunc(was.Repairs, capture.Repair.OfKey) { // its reads may have found rows of this partition
				if repair.Region = regionOf(now, r); repair.Region == nil {
					return nil, showTable(was.TableName) + " has got a partition just after its key was altered"
				}
			}
			all = append(all, repair)
			added = append(added, repair.Relations...)
		}
	}
	// Meanwhile the key may have had duplicates or nulls.
	altered := func(number int) bool {
		return columnIdentity(was, number).Version != columnIdentity(now, number).Version
	}
	if was.Identity.Key != now.Identity.Key || slices.ContainsFunc(now.Key, altered) {
		if !was.Copy.Ready {
			return nil, "the key of " + showTable(was.TableName) + " was altered during a copy"
		}
		all = append(all, capture.Repair{})
	}
	return all, ""
}

// CanRekey reports whether a table has a key of other columns, by which the stream and all targets can also
// identify its earlier rows. An earlier string may be too long for an index, and a numeric may have been rounded.
func CanRekey(was, now *capture.Table) bool {
	unfit := func(number int) bool {
		t := &now.Numbered(number).Type
		return !portable(t, true) || slices.Contains([]string{"text", "varchar", "bpchar", "numeric"}, t.Name)
	}
	partial := func(r capture.Relation) bool { return r.Leaf && r.ReplicaIdentity != identityFull }
	return !slices.Equal(was.Key, now.Key) && !slices.ContainsFunc(now.Key, unfit) && !slices.ContainsFunc(now.Identity.Relations, partial)
}

// subtree returns the OIDs of a partition and of those below it.
func subtree(t *capture.Table, oid uint32) []uint32 {
	oids := []uint32{oid}
	for _, r := range t.Identity.Relations {
		if slices.Contains(oids, r.Parent) {
			oids = append(oids, r.OID)
		}
	}
	return oids
}

// regionOf returns a region with all rows that the log may have got from a partition, or nil for the whole table.
func regionOf(t *capture.Table, r capture.Relation) (region capture.Region) {
	for _, other := range t.Identity.Relations {
		// The log may still have rows of the default partition within the bounds of a new sibling.
		pending := func(repair capture.Repair) bool { return slices.Contains(repair.Relations, other.OID) }
		switch {
		case other.OID == r.Parent:
			region = append(region, regionOf(t, other)...)
		case other.Bound == nil:
		case other.OID == r.OID:
			region = append(region, *other.Bound)
		case r.Default && other.Parent == r.Parent && !other.Bound.Wider && !slices.ContainsFunc(t.Repairs, pending):
			outside := *other.Bound
			outside.Not = true
			region = append(region, outside)
		}
	}
	return region
}

// The built-in types that all targets sort like the source, and further ones with the same equality.
var (
	rangeTypes = strings.Fields("int2 int4 int8 numeric date timestamp timestamptz uuid")
	listTypes  = strings.Fields("bool text varchar bpchar")
)

var (
	boundToken = regexp.MustCompile(`'(?:[^']|'')*'|[^\s,()]+`)
	// unportable matches hashes, the values that only PostgreSQL can store, backslashes, and a range that a Bound can't express.
	unportable = regexp.MustCompile(`^FOR VALUES WITH|[iI]nfinity'|'NaN'|\d{31}| BC'|'\d{5,7}-|\\|, MAXVALUE`)
	// A range that starts or ends at infinity counts as an open one, which all targets can evaluate.
	infiniteStart = regexp.MustCompile(`^(FOR VALUES FROM) \('-[iI]nfinity'\)`)
	infiniteEnd   = regexp.MustCompile(`^(FOR VALUES FROM .* TO) \('[iI]nfinity'\)$`)
)

// bound returns the bound of a partition of a table, or nil if it has none that all targets can evaluate.
func (r relation) bound(t *capture.Table) *capture.Bound {
	text := infiniteStart.ReplaceAllString(r.Bound, "$1 (MINVALUE)")
	text = infiniteEnd.ReplaceAllString(text, "$1 (MAXVALUE)")
	tokens := boundToken.FindAllString(strings.TrimPrefix(text, "FOR VALUES "), -1)
	if len(tokens) < 2 || unportable.MatchString(text) {
		return nil
	}
	isList := tokens[0] == "IN"
	b := capture.Bound{Wider: infiniteEnd.MatchString(r.Bound)}
	for _, name := range r.BoundColumns {
		c := t.Column(name)
		if c == nil || !portable(&c.Type, isList) {
			return nil
		}
		b.Columns = append(b.Columns, c.Number)
	}
	values := &b.In
	for _, token := range tokens {
		switch token {
		case "IN", "NULL", "MINVALUE", "MAXVALUE":
		case "FROM":
			values = &b.From
		case "TO":
			values = &b.To
		case "true", "false":
			*values = append(*values, token[:1])
		default:
			unquoted := strings.TrimSuffix(strings.TrimPrefix(token, "'"), "'")
			*values = append(*values, strings.ReplaceAll(unquoted, "''", "'"))
		}
	}
	if isList && b.In == nil {
		return nil
	}
	return &b
}

func portable(t *capture.Type, isList bool) bool {
	if t.Array || t.Collation != nil && t.Collation.Nondeterministic {
		return false
	}
	if t.Schema != "pg_catalog" {
		return isList && t.Labels != nil
	}
	return slices.Contains(rangeTypes, t.Name) || isList && slices.Contains(listTypes, t.Name)
}
