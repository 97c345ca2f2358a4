// Package subject finds the field that has the subjects of a reaction's tasks. The application names the field
// with a Go function, and the operator's tools need its place in the stored data. So the package writes a
// probe into the field, encodes the value, and looks where the probe has gone.
package subject

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Field is a field of a Go type.
type Field struct {
	In      reflect.Type
	Address func(of any) any // takes a pointer to an In, and returns a pointer to the field
}

var errNoField = errors.New("the function of Subject must return the address of a stored field, such as &cause.Customer")

// of returns the field of the value to which a pointer points.
func (f Field) of(pointer reflect.Value) reflect.Value {
	return reflect.ValueOf(f.Address(pointer.Interface())).Elem()
}

// probe returns a pointer to a value in which only the field is set, and that field.
func (f Field) probe() (pointer, field reflect.Value, _ error) {
	pointer = reflect.New(f.In)
	err := model.Recovered(func() error {
		field = f.of(pointer)
		return nil
	})
	const number = 113 // fits into every integer
	switch {
	case err != nil || !field.IsValid():
		return pointer, field, fmt.Errorf("%w, also for a zero %v", errNoField, f.In)
	case field.Kind() == reflect.String:
		field.SetString("Probe")
	case field.CanInt():
		field.SetInt(number)
	case field.CanUint():
		field.SetUint(number)
	case field.Kind() == reflect.Array && field.CanConvert(reflect.TypeFor[[16]byte]()):
		field.Index(0).SetUint(number)
	default:
		return pointer, field, fmt.Errorf("the field of Subject is a %v: want a string, an integer or a UUID", field.Type())
	}
	if pointer.Elem().IsZero() {
		return pointer, field, errNoField
	}
	return pointer, field, nil
}

// text returns the value of a field as JSON has it, without quotes.
func text(field reflect.Value) string {
	switch {
	case field.Kind() == reflect.String:
		return field.String()
	case field.CanInt():
		return fmt.Sprint(field.Int())
	case field.CanUint():
		return fmt.Sprint(field.Uint())
	}
	return fmt.Sprint(field.Interface())
}

// OfKeys returns the subjects of tasks that are for the rows of a table.
func (f Field) OfKeys(t *model.Table) (*reactor.Subjects, error) {
	if f.In != t.KeyType {
		return nil, fmt.Errorf("the function of Subject takes a *%v: want the key of %s, a *%v", f.In, t.Name, t.KeyType)
	}
	stored := &reaction.SubjectField{}
	var err error
	if stored.KeyPart, err = f.keyPart(t); err != nil {
		return nil, err
	}
	of := func(c *waltz.Committed) (subject string) {
		if c.Header == reaction.Header { // otherwise the cause begins a fan-out
			subject, _ = stored.OfDue(c.Data)
		}
		return subject
	}
	return &reactor.Subjects{Of: of, Field: stored}, nil
}

func (f Field) keyPart(t *model.Table) (int, error) {
	key, field, err := f.probe()
	if field.IsValid() && field.Addr().Equal(key) { // the whole key, of any type
		return 0, nil
	}
	if err != nil || t.Rows.Keys == 1 {
		return 0, err
	}
	probed, err := t.Rows.Key(key.Elem())
	if err != nil {
		return 0, err
	}
	zero, err := t.Rows.Key(reflect.New(f.In).Elem())
	if err != nil {
		return 0, err
	}
	zeroParts := strings.Split(zero, "/")
	for i, part := range strings.Split(probed, "/") {
		if part != zeroParts[i] {
			return i + 1, nil
		}
	}
	return 0, errNoField
}

// OfCauses returns the subjects of tasks whose causes have a kind.
func (f Field) OfCauses(k *model.Kind) (*reactor.Subjects, error) {
	if f.In == nil || k.Type != f.In && k.Type != reflect.PointerTo(f.In) {
		return nil, fmt.Errorf("the function of Subject takes a *%v: want a pointer to the cause, which is a %v", f.In, k.Type)
	}
	probed, field, err := f.probe()
	if err != nil {
		return nil, err
	}
	s := &reactor.Subjects{Of: func(c *waltz.Committed) string { return f.read(k, c) }}
	if path := find(f.encode(k, probed), text(field)); len(path) > 0 {
		s.Field = &reaction.SubjectField{Path: path}
		if _, written := s.Field.OfData(f.encode(k, reflect.New(f.In))); !written {
			s.Field.Omitted = new(text(reflect.Zero(field.Type())))
		}
	}
	return s, nil
}

// encode returns the data for the value to which a pointer points, or nil if the codec refuses the value.
func (f Field) encode(k *model.Kind, value reflect.Value) (data []byte) {
	if k.Type == f.In {
		value = value.Elem()
	}
	_ = model.Recovered(func() (err error) {
		data, err = k.Encode(value.Interface())
		return err
	})
	return data
}

// read returns the subject of a cause. It is "" for a cause that can't be decoded: the attempt reports that.
func (f Field) read(k *model.Kind, c *waltz.Committed) (subject string) {
	_ = model.Recovered(func() error {
		cause, err := k.Decode(*c)
		if err != nil {
			return err
		}
		pointer := reflect.ValueOf(cause)
		if k.Type == f.In {
			pointer = reflect.New(f.In)
			pointer.Elem().Set(reflect.ValueOf(cause))
		}
		subject = text(f.of(pointer))
		return nil
	})
	return subject
}

// find returns the names that lead to a string or a number in nested JSON objects, or nil.
func find(data []byte, want string) []string {
	var object map[string]json.RawMessage
	_ = json.Unmarshal(data, &object) // anything else has no members
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if strings.Trim(string(object[name]), `"`) == want {
			return []string{name}
		}
		if rest := find(object[name], want); rest != nil {
			return append([]string{name}, rest...)
		}
	}
	return nil
}
