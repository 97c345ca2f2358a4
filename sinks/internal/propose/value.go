package propose

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"

	"github.com/waltz-log/waltz/internal/text/textfile"
)

// depthMax is the number of levels of records and lists that are looked at.
const depthMax = 6

// form is the syntax of a JSON value.
type form int

const (
	null form = iota
	boolean
	number
	text
	object
	array
	opaque // an object or an array below depthMax
)

// value is a JSON value.
type value struct {
	form  form
	text  string   // of a text, or the literal of a number or a boolean
	names []string // of an object
	items []*value // of an object or an array
}

// parseObject reads data that is one JSON object. It is as strict as a sink is.
func parseObject(data []byte) (*value, bool) {
	d := jsontext.NewDecoder(bytes.NewBuffer(textfile.WithoutMark(data)))
	v, err := parse(d)
	if err != nil || v.form != object {
		return nil, false
	}
	_, err = d.ReadToken()
	return v, errors.Is(err, io.EOF)
}

// parseValue reads valid JSON.
func parseValue(raw []byte) *value {
	v, err := parse(jsontext.NewDecoder(bytes.NewBuffer(raw)))
	if err != nil {
		return &value{form: opaque}
	}
	return v
}

func parse(d *jsontext.Decoder) (*value, error) {
	if next := d.PeekKind(); (next == '{' || next == '[') && d.StackDepth() == depthMax {
		return &value{form: opaque}, d.SkipValue()
	}
	token, err := d.ReadToken()
	if err != nil {
		return nil, err
	}
	switch token.Kind() {
	case 'n':
		return &value{}, nil
	case '0':
		return &value{form: number, text: token.String()}, nil
	case '"':
		return &value{form: text, text: token.String()}, nil
	case '{':
		return parseItems(d, &value{form: object}, '}')
	case '[':
		return parseItems(d, &value{form: array}, ']')
	}
	return &value{form: boolean, text: token.String()}, nil
}

func parseItems(d *jsontext.Decoder, v *value, end jsontext.Kind) (*value, error) {
	for d.PeekKind() != end {
		if v.form == object {
			name, err := d.ReadToken()
			if err != nil {
				return nil, err
			}
			v.names = append(v.names, name.String())
		}
		item, err := parse(d)
		if err != nil {
			return nil, err
		}
		v.items = append(v.items, item)
	}
	_, err := d.ReadToken()
	return v, err
}

// at returns the value at a path of fields, or nil if that is null or missing.
func (v *value) at(path ...string) *value {
	for _, name := range path {
		i := slices.Index(v.names, name)
		if i < 0 || v.items[i].form == null {
			return nil
		}
		v = v.items[i]
	}
	return v
}
