package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/goccy/go-yaml/ast"
	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// value is what a file says about one flag: a text, or a list of them.
type value struct {
	at    mistake.Place
	texts []yamlfile.Text
	list  bool
}

// Read implements [yamlfile.Reader].
func (v *value) Read(d *yamlfile.Decoder, n ast.Node, what string) {
	if n == nil || n.Type() == ast.NullType {
		return
	}
	v.at = yamlfile.Place(n)
	_, v.list = n.(*ast.SequenceNode)
	d.Value(&v.texts, n, what)
}

// loadFile sets flags from a file, unless they are set already. It checks the values of the
// others, too.
func (s *Settings) loadFile(name string) []error {
	text, err := yamlfile.ReadFile(name)
	if err != nil {
		return []error{fmt.Errorf("--%s: %w", fileFlag, err)}
	}
	if yamlfile.Empty(text) {
		return nil
	}
	l := mistake.In(name, text).WithoutCodes()
	l.Secret = true
	var pairs yamlfile.Pairs[value]
	yamlfile.Decode(text, &pairs, yamlfile.Resolve, l)
	wrongLines := map[int]bool{} // nothing more is said about them
	for _, m := range l.All() {
		wrongLines[m.Line] = wrongLines[m.Line] || !m.Warning
	}
	for _, p := range pairs {
		if !wrongLines[p.At.Line] {
			s.loadPair(p, name, l)
		}
	}
	var wrong []error
	for _, m := range l.All() {
		if m.Warning {
			continue // the file can be used all the same
		}
		wrong = append(wrong, errors.New(m.String()))
	}
	return wrong
}

// loadPair sets one flag from a file.
func (s *Settings) loadPair(p yamlfile.Pair[value], file string, l *mistake.List) {
	f, v := s.flags.Lookup(p.Key), p.Value
	if p.Key == "edition" { // the optional version of the file's format
		if len(v.texts) != 1 || v.texts[0].Value != strconv.Itoa(peer.Edition) {
			l.Add(cmp.Or(v.at, p.At), "", "%s", peer.EditionAdvice)
		}
		return
	}
	if f == nil || !slices.Contains(s.keys(), f.Name) {
		l.Add(p.At, "", "unknown key %q%s", p.Key, mistake.Suggestion(p.Key, s.keys()))
		return
	}
	if len(v.texts) == 0 && !v.list {
		l.Add(p.At, "", "%s has no value: write one, or remove the line", p.Key)
		return
	}
	before := valuesOf(f)
	err := v.set(f)
	if err != nil {
		l.Add(v.at, "", "%s %s", f.Name, Wrong(f, v.written(), err))
	}
	if err != nil || f.Changed {
		_ = replace(f, before) // it was there, so it fits
		return
	}
	f.Changed = true
	s.from[f.Name] = source{place: fmt.Sprintf("%s:%d:%d", file, v.at.Line, v.at.Column), written: v.written()}
}

// written returns the value as it is in the file, with references instead of their values.
func (v *value) written() string {
	return xslices.Join(v.texts, ",", func(t yamlfile.Text) string { return t.Source })
}

func (v *value) set(f *pflag.Flag) error {
	if !v.list {
		return f.Value.Set(v.texts[0].Value) // for a list as on the command line: a,b,c
	}
	if _, takesList := f.Value.(pflag.SliceValue); !takesList {
		return &unfitError{errors.New("want a single value")}
	}
	return replace(f, xslices.Map(v.texts, func(t yamlfile.Text) string { return t.Value }))
}

// valuesOf returns the value of a flag, or its values if it takes a list.
func valuesOf(f *pflag.Flag) []string {
	if list, is := f.Value.(pflag.SliceValue); is {
		return list.GetSlice()
	}
	return []string{f.Value.String()}
}

// replace sets the value of a flag, or its values if it takes a list.
func replace(f *pflag.Flag, values []string) error {
	if list, is := f.Value.(pflag.SliceValue); is {
		return list.Replace(values)
	}
	return f.Value.Set(values[0])
}
