package rowfile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// columnName matches a lowercase identifier, which is more likely a column name than a title.
var columnName = regexp.MustCompile(`^\p{Ll}[\pL\d_]*$`)

func errSeparators(a, b rune) error {
	return fmt.Errorf("the separator may be %q or %q: name it with --separator", a, b)
}

// otherReading returns an error if the separator of the best header may be punctuation within cells. single is
// the header of the same text as one column.
func otherReading(found []header, single header, o Options) error {
	best := found[0]
	if best.spaced && len(found) > 1 && found[1].rows == best.rows && !found[1].spaced {
		return errSeparators(best.separator, found[1].separator)
	}
	if best.spaced && o.tsv && !best.hasValues() {
		return errSeparators(best.separator, '\t')
	}
	adjoins := best.titles > 0 && best.line == single.line+best.titles // no empty line sets the titles apart
	if !adjoins || single.endsWith(best.separator) || best.hasValues() {
		return nil
	}
	if best.spaced || columnName.MatchString(single.names[0]) {
		return fmt.Errorf("line %d may be the header of one column, or a title above columns with %q between them: give --header-line %[1]d or --header-line %[3]d",
			single.line, best.separator, best.line)
	}
	return nil
}

// hasValues reports whether most rows below the header have a number or a date. That suggests a table, and not prose.
func (h header) hasValues() bool {
	rows := 0
	for _, row := range h.below {
		if slices.ContainsFunc(row, isValue) {
			rows++
		}
	}
	return 2*rows > len(h.below)
}

func isValue(cell string) bool { return looksLikeValue.MatchString(strings.TrimSpace(cell)) }
