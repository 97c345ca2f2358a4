package capture

import "github.com/waltz-log/waltz/internal/base/xslices"

// ObjectName is the name of a type or a function, as a SELECT writes it.
type ObjectName struct {
	TableName
	Call bool `json:"call,omitempty"` // it names a function
}

// Object is an enum, a domain or a function of the application that a SELECT names.
type Object struct {
	Written ObjectName `json:"written"`
	Name    TableName  `json:"name"` // the present one

	OID      uint32   `json:"oid,omitempty"`   // of a type
	Column   Column   `json:"column,omitzero"` // describes a type as if a column had it
	Function Function `json:"function,omitzero"`
}

// Function describes all functions that have one name in a schema.
type Function struct {
	Digest    string   `json:"digest"`           // of their definitions, and of those that they call
	Parts     []string `json:"parts"`            // the names of all these
	Result    string   `json:"result,omitempty"` // the name of their type in pg_type, if they agree
	Aggregate bool     `json:"aggregate,omitempty"`
	Mutable   bool     `json:"mutable,omitempty"`
	// Unkept means that they return rows, or seem to read the clock although they are declared immutable.
	Unkept bool `json:"unkept,omitempty"`
}

// Object returns the object that a name in a SELECT means, or nil.
func (c *Catalog) Object(name ObjectName) *Object {
	return xslices.FindPointer(c.Objects, func(o Object) bool { return o.Written == name })
}
