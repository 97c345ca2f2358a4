// Package terminal keeps text from acting in a terminal.
package terminal

import (
	"fmt"
	"unicode"
	"unicode/utf8"
)

// Escape returns text with escapes for control characters, and for bytes that are not UTF-8. Line feeds and
// tabs stay.
func Escape(text []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(text); {
		if c := text[i]; c >= ' ' && c < 0x7f || c == '\n' || c == '\t' {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			out, copied = fmt.Appendf(append(out, text[copied:i]...), `\x%02x`, text[i]), i+size
		case unicode.IsControl(r) || reordersText(r):
			out, copied = fmt.Appendf(append(out, text[copied:i]...), `\u%04x`, r), i+size
		}
		i += size
	}
	if copied == 0 {
		return text
	}
	return append(out, text[copied:]...)
}

// reordersText reports whether a character changes the direction of the text after it.
func reordersText(r rune) bool { return r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069 }
