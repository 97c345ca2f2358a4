// Package textfile reads text as editors and spreadsheets save it: with a byte order mark, in
// UTF-16 or UTF-32, and with any kind of line end.
//
// It does not guess an encoding of one byte, such as Latin-1: a wrong guess would change the text
// without a word. Such bytes are passed on, and the caller reports them with [NotUTF8].
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// NotUTF8 is the message about a text that is not valid UTF-8.
const NotUTF8 = "this is not UTF-8, but perhaps Latin-1 or Windows-1252: save the file as UTF-8"

const byteOrderMark = "\ufeff"

// wide returns the encoding of a text that begins with head, or nil if it is not UTF-16 or UTF-32.
// Without a byte order mark, the zeros of its first characters tell.
func wide(head []byte) encoding.Encoding {
	begins := func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) }
	switch {
	case begins("\xff\xfe\x00\x00"):
		return utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)
	case begins("\x00\x00\xfe\xff"):
		return utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)
	case begins("\xff\xfe"), len(head) >= 4 && head[0] != 0 && head[1] == 0 && head[2] != 0 && head[3] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case begins("\xfe\xff"), len(head) >= 4 && head[0] == 0 && head[1] != 0 && head[2] == 0 && head[3] != 0:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return nil
}

// Plain returns a text in UTF-8, without a byte order mark, and with \n for each line end.
func Plain(text []byte) []byte {
	if e := wide(text); e != nil {
		text, _ = e.NewDecoder().Bytes(text) // it replaces what it can't decode
	}
	text = bytes.TrimLeft(text, byteOrderMark)
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
}

// BufferBytes is how much the result of [NewReader] can peek at.
const BufferBytes = 256 << 10

// NewReader returns a reader of r's text in UTF-8, without a byte order mark. Its lines end with \n
// or \r\n. A single \r is a line end only if the first line ends so. Otherwise it may be data.
// It waits for no more of r than the first line, so r may be a pipe.
func NewReader(r io.Reader) *bufio.Reader {
	text := bufio.NewReaderSize(sticky(r), BufferBytes)
	head, _ := text.Peek(4) // the error comes again when the text is read
	if e := wide(head); e != nil {
		text = bufio.NewReaderSize(sticky(transform.NewReader(text, prompt{e.NewDecoder()})), BufferBytes)
	}
	head, _ = PeekUntil(text, func(head []byte) bool { return bytes.ContainsAny(bytes.TrimRight(head, "\r"), "\r\n") })
	_, _ = text.Discard(len(head) - len(bytes.TrimLeft(head, byteOrderMark))) // they are in the buffer
	if end := bytes.IndexAny(head, "\r\n"); end < 0 || bytes.HasPrefix(bytes.TrimLeft(head[end:], "\r"), []byte("\n")) {
		return text
	}
	return bufio.NewReaderSize(readFunc(func(p []byte) (int, error) {
		n, err := text.Read(p)
		for i, b := range p[:n] {
			if b == '\r' {
				p[i] = '\n'
			}
		}
		return n, err
	}), BufferBytes)
}

// PeekUntil returns the beginning of a text, as soon as what has come is enough, or fills the
// buffer. If the text ends before that, it also returns the error.
func PeekUntil(text *bufio.Reader, enough func(head []byte) bool) ([]byte, error) {
	for {
		head, _ := text.Peek(text.Buffered()) // that never fails
		if len(head) == text.Size() || enough(head) {
			return head, nil
		}
		if head, err := text.Peek(len(head) + 1); err != nil {
			return head, err
		}
	}
}

// prompt makes a transform.Reader return the characters that it has, before it waits for the rest
// of half a character.
type prompt struct{ transform.Transformer }

func (p prompt) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = p.Transformer.Transform(dst, src, atEOF)
	if nDst > 0 && errors.Is(err, transform.ErrShortSrc) {
		err = transform.ErrShortDst
	}
	return nDst, nSrc, err
}

type readFunc func(p []byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

// sticky returns a reader that repeats its first error. A bufio.Reader forgets an error that it
// has returned from Peek.
func sticky(r io.Reader) io.Reader {
	var err error
	return readFunc(func(p []byte) (n int, _ error) {
		if err == nil {
			n, err = r.Read(p)
		}
		return n, err
	})
}
