package schema

// NativeType is a type of PostgreSQL for which no other kind is exact. Only tables in PostgreSQL can
// have it. A value is PostgreSQL's text for it, with DateStyle ISO, IntervalStyle postgres and the
// time zone UTC. Only the database can compare or calculate with such values.
type NativeType struct {
	SQL       string // as in a cast, such as numeric(10,2)[]
	Collation string // as after COLLATE; "" means the database's default, or none

	Base   string // the name in pg_type, such as int2, or [EnumBase]; of an array, that of its elements
	Array  bool
	Length int // the most characters of a varchar or bpchar; 0 means no limit

	// Loose says that equal values can have different texts, as 1.0 and 1.00.
	Loose bool
	// Nondeterministic says that the collation takes different strings as equal.
	Nondeterministic bool

	// Create has the statements that must run before a table can have the type. They leave alone what exists.
	Create []string
	// Drop has the statements that undo Create. They leave alone what is missing or still in use.
	Drop []string
}

// EnumBase is the Base of every enum.
const EnumBase = "anyenum"

// String returns the type as it is in the definition of a column.
func (n *NativeType) String() string {
	if n.Collation == "" {
		return n.SQL
	}
	return n.SQL + " COLLATE " + n.Collation
}

// Loose reports whether the database can take different values of a native type as equal.
func (t Type) Loose() bool { return t.Kind == Native && t.Native.Loose }
