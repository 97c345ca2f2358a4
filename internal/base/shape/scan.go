package shape

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strings"
	"sync"
)

// Found says which fields some transactions have.
type Found struct {
	Unknown []string // paths that the type lacks

	low  uint64 // bit i is set for Shape.Fields[i]
	high []int  // the indexes of the others
}

// Has reports whether Shape.Fields[i] was found.
func (f *Found) Has(i int) bool {
	if i < 64 {
		return f.low&(1<<i) != 0
	}
	return slices.Contains(f.high, i)
}

func (f *Found) add(i int) {
	if i < 64 {
		f.low |= 1 << i
	} else if !f.Has(i) {
		f.high = append(f.high, i)
	}
}

// Includes reports whether f has all fields of the type that other has.
func (f *Found) Includes(other *Found) bool {
	lacks := func(i int) bool { return !f.Has(i) }
	return other.low&^f.low == 0 && !slices.ContainsFunc(other.high, lacks)
}

// Add adds the fields of the type that were found in another transaction. It does not change Unknown.
func (f *Found) Add(other *Found) {
	f.low |= other.low
	for _, i := range other.high {
		f.add(i)
	}
}

// Paths collects the paths of fields, each once. The zero value is empty.
type Paths struct {
	List []string // in the order in which they were added
	has  map[string]bool
}

// Add adds the paths that are new.
func (p *Paths) Add(paths ...string) {
	for _, path := range paths {
		if p.has[path] {
			continue
		}
		if p.has == nil {
			p.has = map[string]bool{}
		}
		p.has[path] = true
		p.List = append(p.List, path)
	}
}

type scanner struct {
	in    bytes.Buffer
	json  jsontext.Decoder
	found Found

	unknown Paths // only the size of the data limits them, because a guard must see each one
}

var scanners = sync.Pool{New: func() any { return new(scanner) }}

// lenient accepts what encoding/json accepts.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// Scan returns the fields that some JSON has, up to its first mistake.
func (s *Shape) Scan(data []byte) Found {
	c := scanners.Get().(*scanner)
	defer scanners.Put(c)
	c.in, c.found = *bytes.NewBuffer(data), Found{}
	c.json.Reset(&c.in, lenient...)
	_ = c.value(s.root) // decoding reports it
	c.found.Unknown = c.unknown.List
	c.unknown = Paths{}
	return c.found
}

func (c *scanner) value(n *node) error {
	kind := c.json.PeekKind()
	if !n.opens(kind) {
		return c.json.SkipValue()
	}
	return c.each(n, kind, c.value)
}

// opens reports whether the contents of a JSON value matter.
func (n *node) opens(kind jsontext.Kind) bool {
	return kind == '[' && n.elem != nil || kind == '{' && (n.elem != nil || n.members != nil)
}

// each reads an object or a list. read must read one of its values.
func (c *scanner) each(n *node, kind jsontext.Kind, read func(*node) error) error {
	_, err := c.json.ReadToken()
	for err == nil && c.json.PeekKind() != '}' && c.json.PeekKind() != ']' {
		below := n.elem
		if kind == '{' {
			below, err = c.name(n)
		}
		if err == nil {
			err = read(below)
		}
	}
	if err == nil {
		_, err = c.json.ReadToken()
	}
	return err
}

// name reads a name in an object, and returns the node of its value.
func (c *scanner) name(n *node) (*node, error) {
	quoted, err := c.json.ReadValue()
	if err != nil || n.members == nil {
		return n.elem, err
	}
	if m, known := n.members[string(quoted[1:len(quoted)-1])]; known {
		c.found.add(m.index)
		return m.node, nil
	}
	name, _ := jsontext.AppendUnquote(nil, quoted) // it replaces what is not UTF-8
	for own, m := range n.members {
		if strings.EqualFold(own, string(name)) { // as encoding/json does
			c.found.add(m.index)
			return m.node, nil
		}
	}
	c.unknown.Add(join(n.path, string(name[:min(len(name), nameMax)])))
	return &node{}, nil
}

// nameMax limits the name of an unknown field in messages and in the database, in bytes.
const nameMax = 100

// Covers reports whether a list of names, as Ignoring takes it, includes a field.
func Covers(names []string, path string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return name == "*" || path == name || strings.HasPrefix(path, name+".")
	})
}

// Lacks reports whether [Shape.Scan] would find a field unknown, or an object in which that field is.
func (s *Shape) Lacks(path string) bool { return s.root.lacks(path, nil) }

func (n *node) lacks(path string, lists []*node) bool {
	if n.elem != nil && !slices.Contains(lists, n) { // a type may be a list of itself
		return n.elem.lacks(path, append(lists, n))
	}

	for name, m := range n.members {
		if strings.EqualFold(name, path) {
			return false
		}
		if len(path) > len(name) && strings.EqualFold(name+".", path[:len(name)+1]) {
			return m.lacks(path[len(name)+1:], nil)
		}
	}
	return n.members != nil
}
