package capture

import "slices"

// Holds reports whether a type has every value of another one, with the same text. An enum must also have
// the labels in the same order. Collations don't matter.
func (t *Type) Holds(other *Type) bool {
	switch {
	case t.Array != other.Array:
		return false
	case t.Labels != nil && other.Labels != nil:
		added := func(label string) bool { return !slices.Contains(other.Labels, label) }
		return slices.Equal(slices.DeleteFunc(slices.Clone(t.Labels), added), other.Labels)
	case t.Schema != other.Schema || t.Name != other.Name:
		return t.Modifier < 0 && (t.isString() && other.isString() || t.Is("varbit") && other.Is("bit"))
	case t.Modifier < 0 || t.Modifier == other.Modifier:
		return true
	case t.Is("time", "timetz", "timestamp", "timestamptz"): // they have 6 digits by default
		return t.Modifier == 6 || other.Modifier >= 0 && t.Modifier > other.Modifier
	case other.Modifier < 0 || t.Modifier < other.Modifier:
		return false
	case t.Is("numeric"): // the lower half has the scale
		return uint16(t.Modifier) == uint16(other.Modifier)
	case t.Is("interval"): // the upper half has the fields
		return t.Modifier>>16 == other.Modifier>>16
	}
	return t.Is("varchar", "varbit")
}

// Is reports whether a type, or that of its elements, is one of some built-in types.
func (t *Type) Is(names ...string) bool {
	return t.Schema == "pg_catalog" && slices.Contains(names, t.Name)
}

func (t *Type) isString() bool { return t.Is("text", "varchar") || t.Extension == "citext" }

// ComparesLike reports whether a type compares the values of one that it holds in the same way. The version
// of a collation does not matter.
func (t *Type) ComparesLike(other *Type) bool {
	if t.Collation == nil || other.Collation == nil {
		return t.Extension == other.Extension && t.Collation == other.Collation
	}
	collation := *t.Collation
	collation.Version = other.Collation.Version
	return t.Extension == other.Extension && collation == *other.Collation
}
