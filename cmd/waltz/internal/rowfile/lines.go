package rowfile

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/text/textfile"
)

// lineReader reads lines of a limited length.
type lineReader struct {
	from    *bufio.Reader
	lineMax int
	line    int    // number of the last line
	long    []byte // a line that does not fit into the buffer of from
}

var errLongLine = errors.New("the line is too long")

// read returns the next line with its end, which only the last one may lack. With errLongLine, it
// returns the beginning of the line.
func (l *lineReader) read() ([]byte, error) {
	line, err := l.from.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		l.long = append(l.long[:0], line...)
		for errors.Is(err, bufio.ErrBufferFull) && len(l.long) <= l.lineMax {
			line, err = l.from.ReadSlice('\n')
			l.long = append(l.long, line...)
		}
		line = l.long
	}
	l.line++
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return line, errLongLine
	case errors.Is(err, io.EOF) && len(line) > 0:
		return line, nil
	}
	return line, err
}

// lines reads JSON Lines. A row's data is its line, without the spaces around it.
type lines struct {
	lineReader
	exported   bool
	warn       func(string)
	tombstones bool // there was one

	json  *jsontext.Decoder // reads input
	input *bytes.Buffer
}

func newLines(text lineReader, exported bool, warn func(string)) *lines {
	input := new(bytes.Buffer)
	return &lines{lineReader: text, exported: exported, warn: warn, json: jsontext.NewDecoder(input), input: input}
}

// isTombstone reports whether a line is what Kafka's console consumer or kcat prints for a message without a value.
func isTombstone(line []byte) bool { return string(line) == "null" || string(line) == "NULL" }

func (l *lines) next(row *Row) (err error) {
	if row.Data, err = l.value(); err != nil {
		return err
	}
	row.Line = l.line
	if err := textfile.CheckLine(row.Data); err != nil {
		return &BadRowError{l.line, err}
	}
	row.Content = xxh3.Hash(row.Data)
	row.Identity.Data = row.Content
	if l.exported {
		err = readExported(row)
		row.Identity.Data = xxh3.Hash(row.Data)
	} else {
		err = l.check(row.Data)
	}
	if errors.Is(err, errArray) { // its other lines would only add noise
		return fmt.Errorf("line %d: %w", l.line, err)
	}
	if err != nil {
		return &BadRowError{l.line, err}
	}
	return nil
}

// value returns the next line that is neither empty nor a tombstone.
func (l *lines) value() ([]byte, error) {
	for {
		line, err := l.read()
		switch {
		case errors.Is(err, errLongLine) && line[0] == '[':
			return nil, fmt.Errorf("line %d: %w", l.line, errArray)
		case errors.Is(err, errLongLine):
			return nil, fmt.Errorf("line %d has more than %d bytes, which is more than the log takes", l.line, l.lineMax)
		case err != nil:
			return nil, err
		}
		line = bytes.TrimSpace(line)
		if len(line) > 0 && !isTombstone(line) {
			return line, nil
		}
		if len(line) > 0 && !l.tombstones {
			l.tombstones = true
			l.warn(fmt.Sprintf("line %d is null, like the tombstone after a delete: such lines are skipped", l.line))
		}
	}
}

var errArray = errors.New("this is a JSON array: want one object in each line, as jq -c '.[]' writes them")

// check returns an error unless a line is one JSON object.
func (l *lines) check(line []byte) error {
	l.decode(line)
	value, err := l.json.ReadValue()
	switch syntax, _ := errors.AsType[*jsontext.SyntacticError](err); {
	case err == nil && line[0] == '{' && len(value) == len(line):
		return nil
	case line[0] == '[':
		return errArray
	case line[0] != '{':
		return errors.New("want a JSON object, which begins with {")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the JSON object does not end in this line: want one in each line, as jq -c writes them")
	case syntax != nil:
		return fmt.Errorf("not valid JSON in column %d: %w", utf8.RuneCount(line[:syntax.ByteOffset])+1, syntax.Err)
	}
	return fmt.Errorf("more follows the JSON object in column %d: want one in each line, as jq -c writes them", utf8.RuneCount(value)+1)
}

func (l *lines) decode(data []byte) {
	*l.input = *bytes.NewBuffer(data)
	l.json.Reset(l.input)
}

// field finds a member of the row's data. A name with dots can lead into objects.
func (l *lines) field(row *Row, name string) (string, error) {
	value := l.member(row.Data, name)
	switch value.Kind() {
	case '"':
		text, err := jsontext.AppendUnquote(nil, value)
		return string(text), err
	case '0', 't', 'f':
		return string(value), nil
	case 'n':
		return "", nil
	case '{', '[':
		return "", fmt.Errorf("the field %q is not a single value", name)
	}
	return "", fmt.Errorf("%w %q", errNoField, name)
}

// member returns the value at a path, or nil.
func (l *lines) member(object []byte, path string) jsontext.Value {
	l.decode(object)
	if begin, err := l.json.ReadToken(); err != nil || begin.Kind() != '{' {
		return nil
	}
	var inner jsontext.Value
	var rest string
	var buffer [64]byte
	for l.json.PeekKind() == '"' {
		quoted, _ := l.json.ReadValue() // after an error, there is no next name
		name, _ := jsontext.AppendUnquote(buffer[:0], quoted)
		value, _ := l.json.ReadValue()
		if string(name) == path {
			return value
		}
		if len(path) > len(name) && path[len(name)] == '.' && strings.HasPrefix(path, string(name)) {
			inner, rest = bytes.Clone(value), path[len(name)+1:]
		}
	}
	if inner == nil {
		return nil
	}
	return l.member(inner, rest)
}

// LooksLikeLines reports whether data begins with two lines that are JSON objects.
func LooksLikeLines(data []byte) bool {
	objects := 0
	for line := range bytes.Lines(textfile.WithoutMark(data)) {
		if line = bytes.TrimSpace(line); len(line) == 0 {
			continue
		}
		if line[0] != '{' || !jsontext.Value(line).IsValid() {
			return false
		}
		if objects++; objects == 2 {
			return true
		}
	}
	return false
}
