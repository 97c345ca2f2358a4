package yamlfile

import (
	"regexp"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"

	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// oddSpace matches a character that looks like a space or like nothing, and that YAML takes for a
// letter. Text that is copied from a web page or a chat has them.
const oddSpace = `([\x{a0}\x{1680}\x{2000}-\x{200b}\x{202f}\x{205f}\x{2060}\x{3000}\x{feff}])`

var (
	// In the indentation, after a dash, or after a key's colon.
	oddBeginning = regexp.MustCompile(`^(?:-|[\w.-]+:)?` + oddSpace)
	oddEnd       = regexp.MustCompile(oddSpace + `$`)
	oddEdge      = regexp.MustCompile(`^` + oddSpace + `|` + oddSpace + `$`)
)

// oddSpaces reports the first odd space that stands where the structure of the file needs a real one,
// and returns whether there is one. At the edge of a value it may be meant, so that is a warning.
func oddSpaces(tokens token.Tokens, l *mistake.List) bool {
	for _, t := range tokens {
		before := t.PreviousType()
		if t.Type != token.StringType || before == token.LiteralType || before == token.FoldedType {
			continue
		}
		isKey := t.NextType() == token.MappingValueType
		// Inside { }, a value may follow its colon without a space.
		isValue := !isKey && before == token.MappingValueType && t.Prev.Position.Line == t.Position.Line &&
			(t.Position.Column > t.Prev.Position.Column+1 || !oddEdge.MatchString(t.Value))
		found := oddBeginning.FindStringSubmatchIndex(t.Value)
		if found == nil && isKey {
			found = oddEnd.FindStringSubmatchIndex(t.Value)
		}
		if found != nil && !isValue {
			at, r := placeIn(t, found[2])
			l.Add(at, CodeSyntax, "this is a no-break or invisible space (%U), which YAML takes for a letter: type a normal space, or remove it", r)
			return true
		}
		if edge := oddEdge.FindStringIndex(t.Value); edge != nil {
			at, r := placeIn(t, edge[0])
			l.Warn(at, CodeSyntax, "this no-break or invisible space (%U) is a part of the value: remove it, or put the value into quotes", r)
		}
	}
	return false
}

// placeIn returns the character at an offset of a token's value, and its place.
func placeIn(t *token.Token, offset int) (mistake.Place, rune) {
	at := placeOf(t)
	at.Column += utf8.RuneCountInString(t.Value[:offset])
	at.Width = 1
	r, _ := utf8.DecodeRuneInString(t.Value[offset:])
	return at, r
}
