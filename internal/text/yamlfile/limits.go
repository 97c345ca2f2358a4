package yamlfile

import (
	"io"
	"os"

	"github.com/goccy/go-yaml/token"

	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// The limits of a file. The parser's time and memory grow with the square of the depth, and of the
// keys of a mapping. So they are checked on the tokens, before it runs.
const (
	bytesMax  = 1 << 20 // of a file, also with its aliases written out
	depthMax  = 64      // mappings and lists inside each other
	keysMax   = 4096    // of one mapping
	pathMax   = 1024    // bytes of the keys that lead to a value
	tokensMax = 200_000 // keys, values and punctuation marks
)

// ReadFile reads a file for [Decode]. Of a file that is too large, it reads only enough for Decode
// to refuse it.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, bytesMax+1))
}

// level is a mapping or a list that is open.
type level struct {
	column int  // of its keys or dashes; 0 if it has brackets
	list   bool // it has dashes
	keys   int  // how many it has so far
	key    int  // length of the last one
}

// levels are the mappings and lists around a token, the outermost one first.
type levels []level

// enter returns the levels around a key or a dash in a column.
func (open levels) enter(column int, list bool) levels {
	for n := len(open); n > 0; n-- {
		switch top := open[n-1]; {
		case top.column == column && top.list == list, top.column == 0 && !list:
			return open[:n]
		case top.column < column, top.column == column && list:
			return append(open[:n], level{column: column, list: list})
		}
	}
	return levels{{column: column, list: list}}
}

// after returns the levels that are open after a token.
func (open levels) after(t *token.Token) levels {
	switch t.Type {
	case token.MappingStartType, token.SequenceStartType:
		return append(open, level{})
	case token.MappingEndType, token.SequenceEndType:
		for n := len(open) - 1; n >= 0; n-- {
			if open[n].column == 0 {
				return open[:n]
			}
		}
	case token.SequenceEntryType, token.MappingKeyType:
		return open.enter(t.Position.Column, true)
	case token.MappingValueType:
		if t.Prev != nil {
			open = open.enter(keyColumn(t.Prev), false)
			top := &open[len(open)-1]
			top.keys, top.key = top.keys+1, len(t.Prev.Value)
		}
	}
	return open
}

// keyColumn returns where a key begins. It may be an alias, or have an anchor.
func keyColumn(key *token.Token) int {
	for _, t := range []*token.Token{key.Prev, key} {
		if t != nil && t.Prev != nil && t.Prev.Type == token.AnchorType && t.Position.Line == key.Position.Line {
			return t.Prev.Position.Column
		}
	}
	if key.PreviousType() == token.AliasType {
		return key.Prev.Position.Column
	}
	return key.Position.Column
}

// withinLimits reports whether the parser may run. If not, it adds the reason to l.
func withinLimits(tokens token.Tokens, l *mistake.List) bool {
	var open levels
	for i, t := range tokens {
		open = open.after(t)
		path := 0
		for _, around := range open {
			path += around.key
		}
		switch {
		case i == tokensMax:
			l.Add(placeOf(t), CodeSyntax, "the file has more than %d keys, values and punctuation marks: split it", tokensMax)
		case len(open) > depthMax:
			l.Add(placeOf(t), CodeSyntax, "mappings and lists are nested more than %d levels deep", depthMax)
		case len(open) > 0 && open[len(open)-1].keys > keysMax:
			l.Add(placeOf(t), CodeSyntax, "this mapping has more than %d keys", keysMax)
		case path > pathMax:
			l.Add(placeOf(t), CodeSyntax, "this key and those above it have more than %d bytes together", pathMax)
		default:
			continue
		}
		return false
	}
	return true
}
