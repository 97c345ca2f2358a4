package file

import (
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// PlaceInSQL returns where the word at an offset of some SQL is in the content of the file. YAML changes spaces,
// and takes quotes and backslashes away. So the other characters of both are counted side by side.
func PlaceInSQL(content []byte, sql yamlfile.Text, offset int) mistake.Place {
	counts := func(r rune) bool { return !unicode.IsSpace(r) && !strings.ContainsRune(`'"\`, r) }
	lines := strings.Split(string(content), "\n")
	value := strings.TrimSpace(sql.Value)
	if sql.Value != sql.Source || offset >= len(value) || sql.At.Line < 1 || sql.At.Line > len(lines) {
		return sql.At
	}
	word := []rune(value[offset:])
	width := max(1, slices.IndexFunc(append(word, ' '), func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != '.' && r != '"'
	}))
	before := slices.DeleteFunc([]rune(value[:offset]), func(r rune) bool { return !counts(r) })
	line, column := sql.At.Line-1, max(0, sql.At.Column-1)
	if own := []rune(lines[line]); column < len(own) && (own[column] == '|' || own[column] == '>') {
		line, column = line+1, 0
	}
	for ; line < len(lines); line, column = line+1, 0 {
		for own := []rune(lines[line]); column < len(own); column++ {
			switch r := own[column]; {
			case len(before) == 0 && r == word[0]:
				return mistake.Place{Line: line + 1, Column: column + 1, Width: width}
			case !counts(r):
			case len(before) == 0 || r != before[0]:
				return sql.At
			default:
				before = before[1:]
			}
		}
	}
	return sql.At
}
