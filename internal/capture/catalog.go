package capture

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Catalog describes a source, as far as some SELECTs need it. It comes from the source itself, or
// from a [Manifest].
type Catalog struct {
	Database Database `json:"database"`
	Tables   []Table  `json:"tables"`
	Names    Names    `json:"names,omitempty"`
	Objects  []Object `json:"objects,omitempty"`
}

// Database has the settings of the source on which the result of a SELECT depends.
type Database struct {
	Version    int       `json:"version"`     // such as 150008
	SearchPath []string  `json:"search_path"` // the schemas of tables whose names have none
	TimeZone   string    `json:"time_zone"`   // of a new session
	Collation  Collation `json:"collation"`   // the default

	// Settings has the encoding, and the settings of a new session that decide how values are printed and read, by
	// their names in pg_settings.
	Settings map[string]string `json:"settings,omitempty"`
}

// TableName is the name of a table, exactly as the catalog has it. In a SELECT, Schema may be "".
type TableName struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
}

// String returns the name for messages.
func (n TableName) String() string {
	if n.Schema == "" {
		return n.Name
	}
	return n.Schema + "." + n.Name
}

// Table is a table of the source.
type Table struct {
	TableName
	Columns []Column `json:"columns"`           // all of them, in the table's order
	Key     []int    `json:"key"`               // the numbers of the columns that identify a row
	Refusal string   `json:"refusal,omitempty"` // why it can't be captured, with a remedy

	RowSecurity bool `json:"row_security,omitempty"` // it is enabled, though not for the capture's role

	// Only a manifest has the rest.

	// ID names the table in changes. A table gets a new one, which is above all earlier ones, whenever
	// the log can't tell what has become of its rows.
	ID   int64 `json:"id,omitempty"`
	Copy Copy  `json:"copy,omitzero"` // the newest one
	// Identity is what the capturer compares to notice changes that logical replication does not send.
	Identity Identity `json:"identity,omitzero"`
	Repairs  []Repair `json:"repairs,omitempty"`
	Rekeyed  Rekeyed  `json:"rekeyed,omitzero"`
	// Former has the earlier names of columns under this ID. The stream may still use them.
	Former []FormerName `json:"former,omitempty"`
}

// Column is a column of the source.
type Column struct {
	Number  int    `json:"number"` // PostgreSQL's attnum, which names it in changes
	Name    string `json:"name"`
	Type    Type   `json:"type"`
	NotNull bool   `json:"not_null,omitempty"`
	Refusal string `json:"refusal,omitempty"` // why it can't be captured, with a remedy

	// Since is the number of the copy from which on the log has the column without a break, or 0 if it is
	// not captured. Only a manifest has it.
	Since int64 `json:"since,omitempty"`

	// Mirrored is the type from which a sink has made its column, or nil if that is Type. Only the manifest
	// that the sink stores in its target has it.
	Mirrored *Type `json:"mirrored,omitempty"`
}

// Type is the type of a column. A domain is described by its base type.
type Type struct {
	Schema    string     `json:"schema"`              // pg_catalog for the built-in ones
	Name      string     `json:"name"`                // in pg_type, such as int4 or bpchar; of an array, that of its elements
	SQL       string     `json:"sql"`                 // as format_type writes it, such as numeric(10,2)[]
	Modifier  int32      `json:"modifier"`            // atttypmod, or -1
	Array     bool       `json:"array,omitempty"`     // of any number of dimensions
	Labels    []string   `json:"labels,omitempty"`    // of an enum, in their order
	Extension string     `json:"extension,omitempty"` // that defines the type
	Collation *Collation `json:"collation,omitempty"` // nil if it has none, or the database's default
}

// Collation says how strings are compared.
type Collation struct {
	Schema           string `json:"schema,omitempty"` // a database's default has no name
	Name             string `json:"name,omitempty"`
	Provider         string `json:"provider"` // libc, icu or builtin
	Locale           string `json:"locale"`   // for libc, LC_COLLATE
	CType            string `json:"ctype,omitempty"`
	Rules            string `json:"rules,omitempty"`
	Version          string `json:"version,omitempty"` // of the provider's data
	Nondeterministic bool   `json:"nondeterministic,omitempty"`
}

// Need is a table, with the columns that views use. Its key is always captured, too.
type Need struct {
	Table   TableName
	Columns []string
}

// Find returns the table that a name in a SELECT means, or nil.
func (c *Catalog) Find(name TableName) *Table {
	schemas := c.Database.SearchPath
	if name.Schema != "" {
		schemas = []string{name.Schema}
	}
	for _, schema := range schemas {
		wanted := TableName{Schema: schema, Name: name.Name}
		if i := slices.IndexFunc(c.Tables, func(t Table) bool { return t.TableName == wanted }); i >= 0 {
			return &c.Tables[i]
		}
	}
	return nil
}

// Column returns the column with a name, or nil.
func (t *Table) Column(name string) *Column {
	return xslices.FindPointer(t.Columns, func(c Column) bool { return c.Name == name })
}

// Numbered returns the column with a number, or nil.
func (t *Table) Numbered(number int) *Column {
	return xslices.FindPointer(t.Columns, func(c Column) bool { return c.Number == number })
}
