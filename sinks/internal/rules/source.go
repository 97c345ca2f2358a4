package rules

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/protobuf"
)

// input is a type of data. A sink has one for all transactions, or one for each kind.
type input struct {
	headers []int32 // the one header of its kind; nil if it is for all
	record  schema.Type
	env     *expr.Env
}

// inputOf returns the input for a header, or nil.
func (s *Sink) inputOf(header int32) *input {
	return xslices.Find(s.inputs, func(in *input) bool { return in.headers == nil || in.headers[0] == header })
}

// Header returns the header that a number or the name of a kind stands for. It must be one that the sink reads.
func (s *Sink) Header(text string) (int32, error) {
	header, err := expr.Kinds{}.Add(text)
	if err != nil || s.Headers == nil || slices.Contains(s.Headers, header) {
		return header, err
	}
	names := xslices.Map(s.Headers, s.kinds.Name)
	return header, fmt.Errorf("the source has no kind %q%s", text, mistake.Suggestion(text, names))
}

// KindNames returns the names of the kinds that the file mentions, by their headers.
func (s *Sink) KindNames() map[int32]string { return s.kinds }

// KindName returns the name of a kind as the file writes it, which may be its header.
func (s *Sink) KindName(header int32) string { return s.kinds.Name(header) }

// source finds out which transactions the sink reads, and the types of their data. It returns false if
// expressions can't be checked.
func (c *compiler) source(f *file.Source, dir string) bool {
	s := c.sink
	for _, h := range f.Headers {
		s.Headers = append(s.Headers, c.header(h))
	}
	given := 0
	for _, is := range []bool{f.Record.Given(), f.Protobuf != nil, f.Kinds != nil} {
		if is {
			given++
		}
	}
	if given > 1 {
		c.list.Add(f.At, yamlfile.CodeType, "the data is a record, or a protobuf message, or one of kinds: keep only one of these keys")
	}
	if f.Kinds != nil && len(f.Headers) > 0 {
		c.list.Add(f.Headers[0].At, yamlfile.CodeType, "the sink reads the transactions that kinds names: remove headers")
	}
	if f.Changes != nil {
		c.envelope(f)
	}
	switch {
	case f.Changes != nil && !f.Record.Given() && len(f.Kinds) == 0:
		return true
	case f.Protobuf != nil:
		return c.protobuf(f.Protobuf, dir)
	case f.Kinds != nil:
		return c.records(f.Kinds, dir)
	}
	record, headers := f.Record.Resolve(dir, c.list)
	for _, h := range headers {
		if len(f.Headers) == 0 {
			s.Headers = append(s.Headers, c.header(yamlfile.Text{Value: h, At: f.Record.At}))
		}
	}
	return c.input(nil, record, &f.Record)
}

func (c *compiler) records(kinds yamlfile.Pairs[file.Record], dir string) (ok bool) {
	ok, c.sink.Headers = len(kinds) > 0, nil
	for _, k := range kinds {
		header := c.header(yamlfile.Text{Value: k.Key, At: k.At})
		if slices.Contains(c.sink.Headers, header) {
			c.list.Add(k.At, yamlfile.CodeDuplicate, "two kinds have the header %d", header)
		}
		c.sink.Headers = append(c.sink.Headers, header)
		record, _ := k.Value.Resolve(dir, c.list)
		ok = c.input([]int32{header}, record, &k.Value) && ok
	}
	slices.SortFunc(c.sink.inputs, func(a, b *input) int { return cmp.Compare(a.headers[0], b.headers[0]) }) // the file's order does not count
	return ok
}

func (c *compiler) protobuf(p *file.Protobuf, dir string) bool {
	path := p.Descriptors.Value
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	m, err := protobuf.Load(path, p.Message.Value)
	if err != nil {
		c.list.Add(p.Message.At, yamlfile.CodeReference, "%s", err)
		return false
	}
	c.sink.message = m
	return c.input(nil, m.Type(), &file.Record{At: p.Message.At})
}

// describe notes how the descriptors read what the rules use.
func (c *compiler) describe(f *file.Source) {
	s := c.sink
	s.Descriptors = s.message.Meaning(s.inputs[0].env.Reads)
	s.AcceptsTables = f.Protobuf.Accept.Value
	if f.Headers == nil && s.Ruled() == nil && c.list.Err() == nil {
		c.list.Add(f.Protobuf.Message.At, yamlfile.CodeMissing, "the data does not tell which message it is, so source needs the kinds that have this one, as in headers: [paid]. "+
			"If every event of the log has it, write headers: [], which also keeps the tables of a file without that key")
	}
}

// input adds a type of data, which comes from f.
func (c *compiler) input(headers []int32, record schema.Type, f *file.Record) bool {
	if len(record.Fields) == 0 && f.Fields == nil {
		if c.list.Err() == nil {
			c.list.Add(f.At, yamlfile.CodeMissing, "the record has no fields")
		}
		return false
	}
	env, err := expr.New(record, c.sink.kinds)
	if err != nil {
		c.list.Add(f.At, yamlfile.CodeType, "%s", err)
		return false
	}
	c.sink.inputs = append(c.sink.inputs, &input{headers, record, env})
	return true
}

// header returns the header that a number or the name of a kind stands for.
func (c *compiler) header(t yamlfile.Text) int32 {
	header, err := c.sink.kinds.Add(t.Value)
	if err != nil {
		c.list.Add(t.At, yamlfile.CodeType, "%s", err)
	}
	return header
}

// known is like header, for a kind that the source must have.
func (c *compiler) known(t yamlfile.Text) int32 {
	header, err := c.sink.Header(t.Value)
	if err != nil {
		c.list.Add(t.At, yamlfile.CodeUnknown, "%s", err)
		return header
	}
	return c.header(t)
}

// rulesOf returns empty rules for one of the file: one for each type of data that it is for.
func (c *compiler) rulesOf(f *file.Rule, number int) (all []*Rule) {
	var headers []int32
	for _, k := range f.Kind {
		headers = append(headers, c.known(k))
	}
	for _, in := range c.sink.inputs {
		r := &Rule{Name: f.Name.Value, input: in, headers: headers, missing: f.Missing.Value == "ignore", goesOn: f.Continue.Value}
		r.Name = cmp.Or(r.Name, fmt.Sprint(number+1))
		if in.headers != nil {
			if headers != nil && !slices.Contains(headers, in.headers[0]) {
				continue
			}
			r.headers = in.headers
		}
		for _, h := range r.headers {
			r.kinds = append(r.kinds, c.sink.kinds.Name(h))
		}
		all = append(all, r)
	}
	return all
}

// Ruled returns the kinds for which the sink has a rule, in ascending order. nil means all.
func (s *Sink) Ruled() []int32 {
	var all []int32
	for _, v := range s.Views {
		for _, r := range v.Rules {
			if r.headers == nil {
				return slices.Sorted(slices.Values(s.Headers))
			}
			all = append(all, r.headers...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// ignore compiles source.ignore. The names stay out of Sink.kinds, which can be a part of the fingerprint.
func (c *compiler) ignore(kinds []yamlfile.Text) {
	ruled := c.sink.Ruled()
	for _, kind := range kinds {
		if advice := txn.MisspelledPrefix(kind.Value); advice != "" {
			c.list.Warn(kind.At, codeRule, "%s", advice)
		}
		c.sink.IgnoredPrefixes.Add(kind.Value) // a kind may also have exactly this name
		header, err := expr.Kinds{}.Add(kind.Value)
		switch {
		case err != nil:
			c.list.Add(kind.At, yamlfile.CodeType, "%s", err)
		case ruled == nil || slices.Contains(ruled, header):
			c.list.Add(kind.At, codeRule, "a rule applies the kind %q: remove the kind from ignore, or limit the rules with kind or source.headers", kind.Value)
		}
		c.sink.Ignored = append(c.sink.Ignored, header)
	}
}
