// Package rowfile reads the rows of a file as transactions: JSON Lines, CSV, and what [Export]
// writes. It takes files as editors and spreadsheets save them, also compressed with gzip. It
// keeps one row at a time in memory, and knows nothing of a log but its limits.
package rowfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/text/textfile"
)

// File is a file that can be read several times. What is added to it after [Open] is not read.
// A File from [Follow] is read only once, and waits for more.
type File struct {
	name      string
	file      *os.File
	size      int64
	temporary string // the name of a copy that Close must remove

	live io.ReadCloser // set if the file is followed
}

const bufferBytes = 256 << 10

// Open opens a file. The name "-" stands for stdin. What can be read only once, such as a pipe, is
// copied into a temporary file.
func Open(ctx context.Context, name string, stdin io.Reader) (*File, error) {
	if IsPipe(name) {
		return spool(followPipe(ctx, name, stdin))
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is a folder: name one file", name)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &File{name: name, file: file, size: info.Size()}, nil
}

// spool copies a pipe into a temporary file, and closes it.
func spool(from *File) (*File, error) {
	defer func() { _ = from.Close() }() // it never fails
	file, err := os.CreateTemp("", "waltz-import-")
	if err != nil {
		return nil, fmt.Errorf("copy %s to a temporary file: %w", from.name, err)
	}
	f := &File{name: from.name, file: file}
	if os.Remove(file.Name()) != nil { // without a name, it vanishes even after a kill; Windows does not allow that
		f.temporary = file.Name()
	}
	f.size, err = io.Copy(file, from.live)
	switch {
	case err == nil:
		return f, nil
	case errors.Is(err, ErrStopped):
		err = fmt.Errorf("interrupted before the end of %s: nothing was appended. To append rows as they come, give --follow", f.name)
	default:
		err = fmt.Errorf("copy %s to a temporary file: %w", f.name, err)
	}
	return nil, errors.Join(err, f.Close())
}

// Name returns the file's name, for messages.
func (f *File) Name() string { return f.name }

// Close closes the file.
func (f *File) Close() error {
	if f.live != nil {
		return f.live.Close()
	}
	err := f.file.Close()
	if f.temporary != "" {
		err = errors.Join(err, os.Remove(f.temporary))
	}
	return err
}

// foreign has the first bytes of files that are not text, and what to do with them.
var foreign = map[string]string{
	"PK\x03\x04":       "it is a workbook or a zip archive: save the sheet as CSV, or unpack it",
	"\xd0\xcf\x11\xe0": "it is a workbook: save the sheet as CSV",
	"\x28\xb5\x2f\xfd": "it is compressed with zstd: unpack it, or use gzip",
	"\xfd7zX":          "it is compressed with xz: unpack it, or use gzip",
	"BZh9":             "it is compressed with bzip2: unpack it, or use gzip",
	"PAR1":             "it is a Parquet file: convert it to JSON Lines or CSV",
}

// text returns the text of the file from its beginning, and whether it is compressed.
func (f *File) text() (_ io.Reader, compressed bool, _ error) {
	var from io.Reader = f.live
	if f.live == nil {
		from = io.NewSectionReader(f.file, 0, f.size)
	}
	raw := bufio.NewReaderSize(from, bufferBytes)
	head, err := raw.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) { // a shorter file is neither of these
		return nil, false, err
	}
	switch advice := foreign[string(head)]; {
	case advice != "":
		return nil, false, errors.New(advice)
	case !bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return textfile.NewReader(raw), false, nil
	case f.live != nil:
		return nil, true, errors.New("it is compressed with gzip: leave out --follow, or pipe it through zcat")
	}
	unpacked, err := gzip.NewReader(raw)
	if err != nil {
		return nil, true, err
	}
	return textfile.NewReader(unpacked), true, nil
}

// The formats of files.
const (
	JSONLines = "jsonl"
	CSV       = "csv"
	Exported  = "export" // what [Export] writes
)

// firstLine returns the first line that is neither empty nor a tombstone, or as much of it as the
// buffer holds. It consumes nothing, and waits for no more than that line.
func firstLine(text *bufio.Reader) ([]byte, error) {
	var head []byte
	var err error // it comes again when the rows are read
	for err == nil && !bytes.ContainsAny(bytes.TrimRight(afterTombstones(head), "\r"), "\r\n") {
		head, err = text.Peek(max(len(head)+1, text.Buffered()))
	}

	// Without this check, a whole file would pass for its header. A NUL gets its own message.
	line, _, _ := bytes.Cut(afterTombstones(head), []byte("\n"))
	if bytes.ContainsRune(bytes.TrimRight(line, "\r\x00"), '\r') {
		return nil, errors.New("the first row ends with a lone CR, as on an old Mac: save the file with LF or CR LF as line ends")
	}
	return line, nil
}

// format finds out the format of the file, from its name and from its first line.
func (f *File) format(head []byte) string {
	switch ext := f.extension(); {
	case exportedRow.Match(head[:min(len(head), 200)]):
		return Exported
	case ext == ".csv" || ext == ".tsv":
		return CSV
	case ext == ".jsonl" || ext == ".ndjson" || ext == ".json" || len(head) == 0 || head[0] == '{' || head[0] == '[':
		return JSONLines
	}
	return CSV
}

// extension returns the file name's extension in lowercase. It ignores a final .gz.
func (f *File) extension() string {
	return filepath.Ext(strings.TrimSuffix(strings.ToLower(f.name), ".gz"))
}

// afterTombstones returns a text without the empty lines and tombstones at its beginning.
func afterTombstones(text []byte) []byte {
	for line := range bytes.Lines(text) {
		if value := bytes.TrimSpace(line); len(value) > 0 && !isTombstone(value) {
			break
		}
		text = text[len(line):]
	}
	return bytes.TrimLeftFunc(text, unicode.IsSpace)
}
