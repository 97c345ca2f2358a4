package keyset

// Type is the type of a column. It says how values are written in JSON, and how a filter writes them.
type Type string

// The types. An exact number is a JSON number if it has no point and JavaScript can hold it, which is
// up to 2^53-1. Otherwise it is a string.
const (
	Integer   Type = "integer"
	Decimal   Type = "decimal"
	Float     Type = "float" // a number, or the string NaN, Infinity or -Infinity
	Bool      Type = "bool"
	Text      Type = "text"
	Bytes     Type = "bytes"     // in base64
	Date      Type = "date"      // 2026-03-01
	Timestamp Type = "timestamp" // 2026-03-01T10:00:00.000000Z
	UUID      Type = "uuid"
	JSON      Type = "json"  // the value itself
	Other     Type = "other" // a string, as the database writes it
	Any       Type = "any"   // a computed column of SQLite: each value has its own type
)

// Column is a column of a relation.
type Column struct {
	Name string
	Type Type
}

// Filter keeps the rows in which a column has a value.
type Filter struct {
	Column string
	Value  string // as in a row's JSON, but without quotes
	Null   bool   // the column must be null, and Value is ignored
}

// Sort is a column by which rows are sorted. Nulls are where the database's indexes have them: after
// all values on PostgreSQL, and before them elsewhere.
type Sort struct {
	Column     string
	Descending bool
}
