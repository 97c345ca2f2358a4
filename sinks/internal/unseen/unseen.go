// Package unseen finds the kinds and fields that a sink file names, and that the events don't have. A misspelled kind
// only gives empty tables, and a misspelled optional field gives nulls, so nothing else notices them.
package unseen

import (
	"bytes"
	"encoding/json/jsontext"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

// Name is a kind or a field that no event has had, or a field that seems to have been renamed.
type Name struct {
	Kind    string `json:"kind,omitempty"`    // "" for a field of the record that all kinds share
	Field   string `json:"field,omitempty"`   // with dots between nested names; "" if no event has had the kind
	Similar string `json:"similar,omitempty"` // a field that events do have, and that no rule reads

	// Last is the time of the last event with the field, if Similar has appeared only after it. Otherwise it is zero.
	Last time.Time `json:"last,omitzero"`
}

// Limits of the fields that are remembered for a record, beside those that the rules read.
const (
	othersMax    = 1000
	nameBytesMax = 200
)

// Tally observes the events of a sink. It is not for concurrent use.
type Tally struct {
	sink    *rules.Sink
	kinds   map[int32]bool // whether each kind of the file has had an event
	records []*record
	json    *jsontext.Decoder
	data    bytes.Buffer
}

// record is a type of data, with the fields that its events have had.
type record struct {
	headers []int32 // nil stands for all kinds
	read    []contract.SinkField
	fields  map[string]*field // by path
	events  int
}

// field says when events have had a path.
type field struct {
	read        bool
	seen        bool
	first, last time.Time
}

// New returns a tally that has observed nothing.
func New(sink *rules.Sink) *Tally {
	t := &Tally{sink: sink, kinds: map[int32]bool{}}
	t.json = jsontext.NewDecoder(&t.data)

	declared := sink.Headers
	if declared == nil {
		declared = slices.Collect(maps.Keys(sink.KindNames()))
	}
	for _, header := range declared {
		t.kinds[header] = false
	}

	for _, f := range sink.Reads() {
		r := t.recordOf(f.Headers)
		r.read = append(r.read, f)
		r.fields[f.Path] = &field{read: true}
	}
	// An event without a required field fails, so only optional fields need to be observed.
	t.records = slices.DeleteFunc(t.records, func(r *record) bool {
		return !slices.ContainsFunc(r.read, func(f contract.SinkField) bool { return f.Optional })
	})
	return t
}

func (t *Tally) recordOf(headers []int32) *record {
	for _, r := range t.records {
		if slices.Equal(r.headers, headers) {
			return r
		}
	}
	r := &record{headers: headers, fields: map[string]*field{}}
	t.records = append(t.records, r)
	return r
}

// Observe notes the kind and the fields of an event.
func (t *Tally) Observe(c *waltz.Committed) {
	header := int32(c.Header)
	if _, declared := t.kinds[header]; declared {
		t.kinds[header] = true
	}

	for _, r := range t.records {
		if r.headers == nil || slices.Contains(r.headers, header) {
			t.data = *bytes.NewBuffer(bytes.TrimPrefix(c.Data, []byte("\ufeff")))
			t.json.Reset(&t.data)
			r.events++
			_ = r.observe(t.json, "", c.Time) // the rules report data that is no JSON
		}
	}
}

// observe reads one value, whose fields begin with a prefix. The elements of a list share its prefix.
func (r *record) observe(d *jsontext.Decoder, prefix string, at time.Time) error {
	opening := d.PeekKind()
	if opening != '{' && opening != '[' {
		return d.SkipValue()
	}
	if _, err := d.ReadToken(); err != nil {
		return err
	}

	for next := d.PeekKind(); next != '}' && next != ']'; next = d.PeekKind() {
		var err error
		if opening == '[' {
			err = r.observe(d, prefix, at)
		} else {
			err = r.observeMember(d, prefix, at)
		}
		if err != nil {
			return err
		}
	}
	_, err := d.ReadToken()
	return err
}

func (r *record) observeMember(d *jsontext.Decoder, prefix string, at time.Time) error {
	name, err := d.ReadToken()
	if err != nil {
		return err
	}
	path := prefix + name.String()

	f := r.fields[path]
	if f == nil {
		if len(r.fields) >= len(r.read)+othersMax || len(path) > nameBytesMax {
			return d.SkipValue()
		}
		f = new(field)
		r.fields[path] = f
	}

	// The partitions are read one after the other, so times can go back.
	if !f.seen || at.Before(f.first) {
		f.first = at
	}
	if at.After(f.last) {
		f.last = at
	}
	f.seen = true

	if !f.read {
		return d.SkipValue()
	}
	return r.observe(d, path+".", at)
}

// Names returns the kinds, and then the fields.
func (t *Tally) Names() (all []Name) {
	for header, seen := range t.kinds {
		if !seen {
			all = append(all, Name{Kind: t.sink.KindName(header)})
		}
	}
	slices.SortFunc(all, func(a, b Name) int { return strings.Compare(a.Kind, b.Kind) })

	for _, r := range t.records {
		for _, f := range r.read {
			name, doubtful := r.judge(f)
			if !doubtful {
				continue
			}
			if len(r.headers) == 1 {
				name.Kind = t.sink.KindName(r.headers[0])
			}
			all = append(all, name)
		}
	}
	return all
}

// judge reports whether a field is missing in all events, or in all since a similar one has appeared.
func (r *record) judge(read contract.SinkField) (_ Name, doubtful bool) {
	prefix, own := split(read.Path)
	parent := r.fields[strings.TrimSuffix(prefix, ".")]
	if r.events == 0 || !read.Optional || prefix != "" && parent != nil && !parent.seen {
		return Name{}, false // what contains the field is named instead
	}

	f := r.fields[read.Path]
	var candidates []string
	for path, other := range r.fields {
		if at, name := split(path); at == prefix && !other.read && other.first.After(f.last) {
			candidates = append(candidates, name)
		}
	}

	name := Name{Field: read.Path, Last: f.last}
	if similar := similarName(own, candidates); similar != "" {
		name.Similar = prefix + similar
	}
	return name, !f.seen || name.Similar != ""
}

// split returns the prefix of a path, and its last name.
func split(path string) (prefix, name string) {
	i := strings.LastIndexByte(path, '.') + 1
	return path[:i], path[i:]
}

// similarName returns the candidate that is spelled almost like a name, or that has a word more or less, or "".
func similarName(name string, candidates []string) string {
	slices.Sort(candidates)
	if near := mistake.Nearest(name, candidates); near != "" {
		return near
	}

	for _, c := range candidates {
		if extends(c, name) || extends(name, c) {
			return c
		}
	}
	return ""
}

// extends reports whether a name begins or ends with another one, as tip_cents does with tip.
func extends(long, short string) bool {
	const lettersMin = 3 // too many names end with "id"
	long, short = strings.ToLower(long), strings.ToLower(short)
	return len(short) >= lettersMin && (strings.HasPrefix(long, short) || strings.HasSuffix(long, short))
}
