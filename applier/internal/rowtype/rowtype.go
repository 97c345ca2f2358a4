// Package rowtype makes the columns of a table from two Go types, one for its key and one for its rows.
//
// A key is passed around as its text, and a row as a packed string. So both can be compared and shared, and
// nobody can change them. A value that was packed is exactly what every database gives back.
package rowtype

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Type describes the key and the rows of a table.
type Type struct {
	Columns []sqltable.Column // those of the key come first
	Keys    int
	Indexes [][]string
	// Warnings are about columns that are probably not what their author expects.
	Warnings []string

	fields  []field // for each column; those of the key are fields of the key's type
	echoes  []echo
	indexed [][]int // the columns of each index
}

// field is a field of a struct, or a key that is no struct.
type field struct {
	index []int // nil for the value itself
	of    reflect.Type
	codec
}

func (f *field) in(v reflect.Value) reflect.Value {
	if f.index == nil {
		return v
	}
	return v.FieldByIndex(f.index)
}

// echo is a field of the row that repeats a part of the key.
type echo struct {
	field
	column int
}

// declared is a field with what its tag says.
type declared struct {
	reflect.StructField
	column, typeText string
	key, index       bool
	null, notNull    bool
	human            bool
}

// Of returns the type of a table. Each index has the names of its columns.
func Of(key, row reflect.Type, indexes [][]string) (*Type, error) {
	if row.Kind() != reflect.Struct || isScalar(row) {
		return nil, fmt.Errorf("a row is a %s: want a struct, with a field for each column", row)
	}
	rows, err := fieldsOf(row, nil)
	if err != nil {
		return nil, err
	}
	keys, err := keyFields(key, rows)
	if err != nil {
		return nil, err
	}
	return of(keys, rows, indexes)
}

func of(keys, rows []declared, indexes [][]string) (*Type, error) {
	t := &Type{Keys: len(keys), Indexes: slices.Clone(indexes)}
	for _, f := range slices.Concat(keys, rows) {
		if f.index {
			t.Indexes = append(t.Indexes, []string{f.column})
		}
	}
	for i, f := range slices.Concat(keys, rows) {
		if err := t.add(f, i < len(keys)); err != nil {
			return nil, fmt.Errorf("field %s: %w", f.Name, err)
		}
	}
	return t, t.findIndexed()
}

// keyFields returns the parts of a key. A key that is no struct has the column id, unless a field of the row has the tag key.
func keyFields(key reflect.Type, rows []declared) ([]declared, error) {
	if key.Kind() == reflect.Struct && !isScalar(key) {
		parts, err := fieldsOf(key, nil)
		if err == nil && len(parts) == 0 {
			err = fmt.Errorf("the key %s has no field", key)
		}
		return parts, err
	}
	only := declared{StructField: reflect.StructField{Name: "of the key", Type: key}, column: "id"}
	if i := slices.IndexFunc(rows, func(f declared) bool { return f.key }); i >= 0 {
		only.column, only.typeText = rows[i].column, rows[i].typeText
	}
	return []declared{only}, nil
}

// fieldsOf returns the fields of a struct. Those of embedded structs count as its own.
func fieldsOf(t reflect.Type, above []int) (all []declared, _ error) {
	for f := range t.Fields() {
		f.Index = slices.Concat(above, f.Index)
		if f.Anonymous && f.Type.Kind() == reflect.Struct && !isScalar(f.Type) && !slices.Contains(strings.Fields(f.Tag.Get("waltz")), "null") {
			inner, err := fieldsOf(f.Type, f.Index)
			if err != nil {
				return nil, err
			}
			all = append(all, inner...)
			continue
		}
		if f.Anonymous && f.Type.Kind() == reflect.Pointer {
			return nil, fmt.Errorf("%s embeds a pointer: embed the %s itself, or give the field a name", t, f.Type.Elem())
		}
		if !f.IsExported() {
			return nil, fmt.Errorf("the field %s of %s would not be stored: its name must begin with a capital letter", f.Name, t)
		}
		d := declared{StructField: f, column: snakeCase(f.Name)}
		for word := range strings.FieldsSeq(strings.ReplaceAll(f.Tag.Get("waltz"), ", ", ",")) {
			switch name, value, _ := strings.Cut(word, "="); {
			case word == "key":
				d.key = true
			case word == "index":
				d.index = true
			case word == "human":
				d.human = true
			case word == "null":
				d.null = true
			case word == "notnull":
				d.notNull = true
			case word == "secret", word == "notsecret": // the type is also that of a request
			case name == "column":
				d.column = value
			case name == "type":
				d.typeText = value
			default:
				return nil, fmt.Errorf("field %s: its tag has %q: want key, index, human, null, notnull, column=NAME or type=TYPE, with spaces between them", f.Name, word)
			}
		}
		all = append(all, d)
	}
	return all, nil
}

var (
	wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])|([A-Z])([A-Z][a-z][a-z])`)
	validName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,62}$`)
)

// snakeCase returns customer_id for CustomerID, and url_path for URLPath.
func snakeCase(name string) string {
	return strings.ToLower(wordStart.ReplaceAllString(name, "${1}${3}_${2}${4}"))
}

// Column returns the index of a column, or -1.
func (t *Type) Column(name string) int {
	return slices.IndexFunc(t.Columns, func(c sqltable.Column) bool { return c.Name == name })
}

func (t *Type) add(d declared, key bool) error {
	if !validName.MatchString(d.column) {
		return fmt.Errorf("%q can't be the name of a column: give the field a tag such as `waltz:\"column=name\"`, with small letters, digits and '_'", d.column)
	}
	same := t.Column(d.column)
	switch {
	case d.human && (key || same >= 0 && same < t.Keys):
		return errors.New("it has the tag human, but keys are compared byte by byte: copy the text into another column")
	case same >= 0 && same < t.Keys && !key && d.Type == t.fields[same].of:
		t.echoes = append(t.echoes, echo{field{d.Index, d.Type, t.fields[same].codec}, same})
		return nil
	case same >= 0 && same < t.Keys && !key:
		return fmt.Errorf("%s is a column of the key, so the field must be a %s", d.column, t.fields[same].of)
	case same >= 0:
		return fmt.Errorf("another field has the column %s", d.column)
	case d.key && !key:
		return errors.New("it has the tag key, but the key has no such field")
	}
	indexed := slices.ContainsFunc(t.Indexes, func(index []string) bool { return slices.Contains(index, d.column) })
	c, err := t.codecFor(d, key || indexed)
	if err != nil {
		return err
	}
	if key && (c.column.Null || !slices.Contains([]schema.Kind{schema.Text, schema.Int32, schema.Int64, schema.UUID}, c.column.Kind) || c.structured) {
		return fmt.Errorf("a %s can't be a key: want a text, an integer, a UUID, or a struct of these", d.Type)
	}
	if d.human && c.column.Kind != schema.Text {
		return fmt.Errorf("it has the tag human, which is for text, but its column has the type %s", c.column)
	}
	t.Columns, t.fields = append(t.Columns, sqltable.Column{Name: d.column, Type: c.column, Human: d.human}), append(t.fields, field{d.Index, d.Type, c})
	return nil
}

// codecFor returns the codec of a field.
func (t *Type) codecFor(d declared, indexed bool) (codec, error) {
	switch {
	case d.null && d.notNull:
		return codec{}, errors.New("its tag has both null and notnull")
	case d.notNull && d.Type.Kind() == reflect.Pointer:
		return codec{}, errors.New("it has the tag notnull, but the column of a pointer can be null")
	case d.null:
		return nullCodecOf(d.Type, d.typeText, indexed)
	case !d.notNull && meantForNull(d.Type):
		t.Warnings = append(t.Warnings, fmt.Sprintf("the column %s stores a %s as text, and is never NULL: for a nullable column of the inner type, give the field %s the tag `waltz:\"null\"`, and raise Options.Version if the table has rows; to keep the column, give it `waltz:\"notnull\"`", d.column, d.Type, d.Name))
	}
	return codecOf(d.Type, d.typeText, indexed)
}

func (t *Type) findIndexed() error {
	for _, index := range t.Indexes {
		var columns []int
		for _, name := range index {
			if t.Column(name) < 0 {
				return fmt.Errorf("an index has the column %q, and the table has not: it has %s", name, t)
			}
			columns = append(columns, t.Column(name))
		}
		if len(columns) == 0 {
			return errors.New("an index has no column")
		}
		t.indexed = append(t.indexed, columns)
	}
	return nil
}

// String returns the columns with their types. The order of those outside the key does not count.
func (t *Type) String() string {
	all := make([]columnlist.Column, len(t.Columns))
	for i, c := range t.Columns {
		all[i] = columnlist.Column{Name: c.Name, Type: c.Type.String(), JSON: t.fields[i].inner}
	}
	return columnlist.Format(all, t.Keys)
}
