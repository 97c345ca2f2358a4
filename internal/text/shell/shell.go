// Package shell writes the arguments of commands that people copy into a POSIX shell.
package shell

import (
	"regexp"
	"strings"
)

// plain matches the words to which no shell gives a meaning.
var plain = regexp.MustCompile(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

// Quote returns a text as one word. It adds quotes only if they are needed.
func Quote(text string) string {
	if plain.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
