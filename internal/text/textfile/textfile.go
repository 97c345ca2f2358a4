// Package textfile turns bytes into text. A byte order mark says that they are UTF-8 or UTF-16, and
// without one they are UTF-8.
//
// It guesses no other encoding, because a wrong guess would silently change the text. Such bytes are
// passed on as they are, and the caller refuses them with [Check] or [CheckLine].
package textfile

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// decoder falls back to Nop, because the decoder of UTF-8 would replace the bytes that Check must see.
func decoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }

// NewReader returns a reader of r's text. It repeats its first error.
func NewReader(r io.Reader) io.Reader { return transform.NewReader(r, decoder()) }

// Decode returns the text of data.
func Decode(data []byte) []byte {
	text, _, _ := transform.Bytes(decoder(), data) // it never fails
	return text
}

// Plain is [Decode] for a format such as YAML, in which CR LF, CR and LF all end a line. They become LF.
func Plain(data []byte) []byte {
	text := bytes.ReplaceAll(Decode(data), []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
}

// Check returns the number of the first line that [CheckLine] refuses, from 1, and the error.
func Check(text []byte) (number int, _ error) {
	for line := range bytes.Lines(text) {
		number++
		if err := CheckLine(line); err != nil {
			return number, err
		}
	}
	return 0, nil
}

// CheckLine returns an error with the remedy if a decoded line is not text. The error never quotes
// the line, which may have a secret.
func CheckLine(line []byte) error {
	switch {
	case bytes.IndexByte(line, 0) >= 0:
		return errors.New("this line has a NUL, as UTF-32 and UTF-16 without a byte order mark do: save the file as UTF-8, without NULs")
	case !utf8.Valid(line):
		return errors.New("this is not UTF-8, but perhaps Latin-1 or Windows-1252: save the file as UTF-8")
	case bytes.HasPrefix(line, []byte(byteOrderMark)):
		return errors.New("this line begins with a further byte order mark (U+FEFF), as where files were joined: remove the mark")
	}
	return nil
}

// WithoutMark returns an event's data without a byte order mark. A log stores data as it is given, so
// an event has the mark of the file that it was appended from.
func WithoutMark(data []byte) []byte { return bytes.TrimPrefix(data, []byte(byteOrderMark)) }
