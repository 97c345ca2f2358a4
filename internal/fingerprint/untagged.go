package fingerprint

import "reflect"

// Untagged returns the paths of the fields in a request's type that look like secrets, and have neither the tag
// secret nor notsecret. A tag also covers the fields inside its field. Untagged skips booleans, and the fields
// of protobuf messages, which can't be tagged.
func Untagged(t reflect.Type) []string { return untagged(t, "", map[reflect.Type]bool{}) }

func untagged(t reflect.Type, above string, seen map[reflect.Type]bool) (paths []string) {
	t = pointee(t)
	if seen[t] {
		return nil
	}
	seen[t] = true
	if kind := t.Kind(); kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
		return untagged(t.Elem(), above, seen)
	}
	for _, f := range fieldsOf(t, nil) {
		declared := t.FieldByIndex(f.index)
		switch {
		case f.secret, f.notSecret, f.protoName != "", !declared.IsExported(), pointee(f.of).Kind() == reflect.Bool:
		case looksSecret(f.name):
			paths = append(paths, above+declared.Name)
		default:
			paths = append(paths, untagged(f.of, above+declared.Name+".", seen)...)
		}
	}
	return paths
}
