// Package unseen finds the kinds and fields of a sink file that the log contradicts. A misspelled kind only gives
// empty tables, and a misspelled optional field gives nulls, so nothing else notices them.
package unseen

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/textfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

// Options describe a version of a sink, and its log.
type Options struct {
	Sink     *rules.Sink
	Coverage viewstate.Coverage
	Rare     []string // the kinds and fields that are not judged

	Log      applier.Log
	Set      partset.Set // the partitions of the version
	Start    []int64     // the marks from which it begins, by partition
	Kinds    map[waltz.Header]string
	Services *contract.Catalog
}

// Contradiction is a name of the file that the log lacks, while it has another one that the file lacks.
type Contradiction struct {
	Kind  string // "" for a field of the record that all kinds share
	Field string // with dots between nested names; "" if the kind itself is missing
	Text  string // ends with a remedy
}

// Limits of the fields that are remembered for a record.
const (
	fieldsMax    = 2000
	nameBytesMax = 200
)

// Tally observes the events of a sink. It is not for concurrent use.
type Tally struct {
	Options
	named        []waltz.Header   // the kinds that the file reads or ignores
	missingKinds map[int32]string // the file's kinds that nothing has confirmed yet
	records      []*record
	json         *jsontext.Decoder
	data         bytes.Buffer
}

// record is a type of data, with the fields that its events have had, or that its writers declare.
type record struct {
	headers  []int32           // nil stands for all kinds
	doubtful []string          // the optional fields that are read, unless they are rare or declared
	fields   map[string]*field // by path
}

// field says when events have had a path.
type field struct {
	read        bool
	seen        bool
	first, last time.Time
}

// New returns a tally that has observed nothing.
func New(o Options) *Tally {
	t := &Tally{Options: o, missingKinds: map[int32]string{}}
	t.json = jsontext.NewDecoder(&t.data)

	headers := slices.AppendSeq(slices.Clone(o.Sink.Headers), maps.Keys(o.Sink.KindNames()))
	t.named = slices.Concat(xslices.Integers[waltz.Header](headers), o.Coverage.Kinds)
	for _, header := range headers {
		if name := o.Sink.KindName(header); o.Kinds[waltz.Header(header)] == "" && !slices.Contains(o.Rare, name) {
			t.missingKinds[header] = name
		}
	}

	for _, f := range o.Sink.Reads() {
		r := t.recordOf(f.Headers)
		r.fields[f.Path] = &field{read: true}
		if f.Optional && !slices.Contains(o.Rare, f.Path) { // an event without a required field fails
			r.doubtful = append(r.doubtful, f.Path)
		}
	}
	for _, r := range t.records {
		for _, header := range r.headers {
			r.declare(o.Services.WrittenFields(waltz.Header(header)))
		}
	}
	t.records = slices.DeleteFunc(t.records, func(r *record) bool { return len(r.doubtful) == 0 })
	return t
}

// declare adds the fields that the writers of a kind have published.
func (r *record) declare(paths []string) {
	r.doubtful = slices.DeleteFunc(r.doubtful, func(path string) bool { return slices.Contains(paths, path) })
	for _, path := range paths {
		if r.fields[path] == nil {
			r.fields[path] = new(field)
		}
	}
}

func (t *Tally) hasSeenAll() bool {
	for _, r := range t.records {
		if slices.ContainsFunc(r.doubtful, func(path string) bool { return !r.fields[path].seen }) {
			return false
		}
	}
	return len(t.missingKinds) == 0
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
	delete(t.missingKinds, header)

	for _, r := range t.records {
		if r.headers == nil || slices.Contains(r.headers, header) {
			t.data = *bytes.NewBuffer(textfile.WithoutMark(c.Data))
			t.json.Reset(&t.data)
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
		if len(r.fields) >= fieldsMax || len(path) > nameBytesMax {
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

// Contradictions judges the kinds, and then the fields.
func (t *Tally) Contradictions(ctx context.Context) ([]Contradiction, error) {
	all, err := t.judgeKinds(ctx)
	for _, r := range t.records {
		kind := ""
		if len(r.headers) == 1 {
			kind = t.Sink.KindName(r.headers[0])
		}
		for _, path := range r.doubtful {
			if text := t.judgeField(r, path); text != "" {
				all = append(all, Contradiction{Kind: kind, Field: path, Text: text})
			}
		}
	}
	return all, err
}

// othersShown limits the fields that a contradiction names.
const othersShown = 10

// judgeField contradicts a field that is missing in all events while they have one that the file lacks, or in all
// events since a similar one has appeared. Otherwise it returns "".
func (t *Tally) judgeField(r *record, path string) string {
	prefix, own := split(path)
	f := r.fields[path]
	var others []string
	for otherPath, other := range r.fields {
		at, name := split(otherPath)
		if at == prefix && (!f.seen || other.first.After(f.last)) && !t.Sink.HasField(r.headers, otherPath) {
			others = append(others, name)
		}
	}
	slices.Sort(others)

	switch similar := similarName(own, others); {
	case f.seen && similar != "":
		const text = "no event since %s has the field %q, and later ones have %q: declare both fields, and read them with coalesce"
		return fmt.Sprintf(text, f.last.Format(time.RFC3339), path, prefix+similar)
	case f.seen, len(others) == 0:
		return ""
	case similar != "":
		others = []string{similar}
	}
	const text = "no event has the field %q, so it is always null, but the writers have %q, which the file does not name: correct the name"
	return fmt.Sprintf(text, path, others[:min(len(others), othersShown)])
}

// split returns the prefix of a path, and its last name.
func split(path string) (prefix, name string) {
	i := strings.LastIndexByte(path, '.') + 1
	return path[:i], path[i:]
}

// similarName returns the candidate that is spelled almost like a name, or that has a word more or less, or "".
func similarName(name string, candidates []string) string {
	if near := mistake.Nearest(name, candidates); near != "" {
		return near
	}

	return xslices.Find(candidates, func(c string) bool { return extends(c, name) || extends(name, c) })
}

// extends reports whether a name begins or ends with another one, as tip_cents does with tip.
func extends(long, short string) bool {
	const lettersMin = 3 // too many names end with "id"
	long, short = strings.ToLower(long), strings.ToLower(short)
	return len(short) >= lettersMin && (strings.HasPrefix(long, short) || strings.HasSuffix(long, short))
}
