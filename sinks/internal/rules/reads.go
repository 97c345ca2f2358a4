package rules

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Reads returns the fields of the log's JSON that the rules read. Data in another format has none.
func (s *Sink) Reads() (all []contract.SinkField) {
	if s.message != nil || s.Decode != nil || s.envelope != nil {
		return nil
	}

	for _, in := range s.inputs {
		for _, f := range in.reads(in.record, "") {
			if f.Headers = in.headers; f.Headers == nil {
				f.Headers = s.Ruled()
			}
			all = append(all, f)
		}
	}
	return all
}

// reads returns the fields that are read inside a value. As in a service, a list has no name of its own.
func (in *input) reads(t schema.Type, prefix string) (all []contract.SinkField) {
	if t.Kind == schema.List {
		return in.reads(*t.Elem, prefix)
	}

	for i, f := range t.Fields {
		if in.env.Reads(t.Name, i) {
			all = append(all, contract.SinkField{Path: prefix + f.Name, Optional: f.Type.Null})
			all = slices.Concat(all, in.reads(f.Type, prefix+f.Name+"."))
		}
	}
	return all
}

// HasField reports whether the file declares a field for the data of some kinds. nil stands for all kinds.
func (s *Sink) HasField(headers []int32, path string) bool {
	in := s.inputs[0]
	if len(headers) > 0 {
		in = s.inputOf(headers[0])
	}

	t := in.record
	for name := range strings.SplitSeq(path, ".") {
		for t.Kind == schema.List {
			t = *t.Elem
		}
		i := slices.IndexFunc(t.Fields, func(f schema.Field) bool { return f.Name == name })
		if i < 0 {
			return false
		}
		t = t.Fields[i].Type
	}
	return true
}
