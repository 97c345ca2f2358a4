package rowtype

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// OfTable is like [Of], for a table that exists already. A key that is no struct has keyColumn, and a row that is no
// struct has the one column of listed. A struct needs no such list. stated returns the type of a column, or "".
func OfTable(key, row reflect.Type, keyColumn string, listed []string, stated func(column string) string) (*Type, error) {
	keys, err := keyFields(key, []declared{{key: true, column: keyColumn}})
	if err != nil {
		return nil, err
	}

	// Nothing is lost if the list repeats the key.
	listed = slices.DeleteFunc(slices.Clone(listed), func(name string) bool { return slices.ContainsFunc(keys, named(name)) })
	rows, err := rowFields(row, listed)
	if err != nil {
		return nil, err
	}

	for _, fields := range [][]declared{keys, rows} {
		for i := range fields {
			f := &fields[i]
			f.typeText = cmp.Or(f.typeText, stated(f.column))
			f.null = f.null || meantForNull(f.Type)
		}
	}
	return of(keys, rows, nil)
}

func named(column string) func(declared) bool {
	return func(d declared) bool { return strings.EqualFold(d.column, column) }
}

func rowFields(row reflect.Type, listed []string) ([]declared, error) {
	if row.Kind() != reflect.Struct || isScalar(row) || meantForNull(row) {
		if len(listed) != 1 {
			return nil, fmt.Errorf("a %s needs the name of one column outside the primary key, and has %d", row, len(listed))
		}
		return []declared{{Name: "of the value", Type: row, column: strings.ToLower(listed[0])}}, nil
	}

	fields, err := fieldsOf(row, nil)
	for _, name := range listed {
		if err == nil && !slices.ContainsFunc(fields, named(name)) {
			err = fmt.Errorf("%s has no field for the column %s: add one, or give a field the tag `waltz:\"column=%[2]s\"`", row, name)
		}
	}
	return fields, err
}
