package problem

import (
	"strings"

	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// Choices returns the end of a message about an unknown name.
func Choices(name string, known []string) string {
	if len(known) == 0 {
		return ": there are none"
	}
	if len(name) < 100 { // a long one is like none, and takes long to compare
		if suggestion := mistake.Suggestion(name, known); suggestion != "" {
			return suggestion
		}
	}
	return ": want one of " + strings.Join(known, ", ")
}
