package plain

import (
	"regexp"
	"strings"
)

var (
	outputName = regexp.MustCompile(`(?is)^(.*\S)\s+AS\s+(?:"(?:[^"]|"")+"|\x60(?:[^\x60]|\x60\x60)+\x60|\w+)$`)
	direction  = regexp.MustCompile(`(?is)^(.*?)(?:\s*\b(asc|desc))?(?:\s+nulls\s+(first|last))?$`)
)

// WithoutName returns an element of a select list without its AS and name.
func WithoutName(output string) string { return outputName.ReplaceAllString(output, "$1") }

// Sort is an element of ORDER BY.
type Sort struct {
	Expression string
	Descending bool
	Nulls      string // FIRST, LAST or ""
}

// ParseSort splits an element of ORDER BY.
func ParseSort(item string) Sort {
	parts := direction.FindStringSubmatch(item)
	return Sort{parts[1], strings.EqualFold(parts[2], "desc"), strings.ToUpper(parts[3])}
}
