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

	"github.com/waltz-log/waltz/internal/textfile"
)

// File is a file that can be read several times. What is added to it after [Open] is not read.
type File struct {
	name      string
	file      *os.File
	size      int64
	temporary string // the name of a copy that Close must remove
}

// Open opens a file. The name "-" stands for stdin. What can be read only once, such as a pipe, is
// copied into a temporary file.
func Open(ctx context.Context, name string, stdin io.Reader) (*File, error) {
	if name == "-" {
		return spool(ctx, "stdin", stdin)
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && info.Mode().IsRegular() {
		return &File{name: name, file: file, size: info.Size()}, nil
	}
	defer file.Close()
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, fmt.Errorf("%s is a folder: name one file", name)
	}
	return spool(ctx, name, file)
}

func spool(ctx context.Context, name string, from io.Reader) (*File, error) {
	file, err := os.CreateTemp("", "waltz-import-")
	if err != nil {
		return nil, fmt.Errorf("copy %s to a temporary file: %w", name, err)
	}
	f := &File{name: name, file: file}
	if os.Remove(file.Name()) != nil { // without a name, it vanishes even after a kill; Windows does not allow that
		f.temporary = file.Name()
	}
	// A read from a terminal can't be interrupted. It ends with the process.
	copied := make(chan error, 1)
	go func() {
		var err error
		f.size, err = io.Copy(file, from)
		copied <- err
	}()
	select {
	case err = <-copied:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("copy %s to a temporary file: %w", name, err), f.Close())
	}
	return f, nil
}

// Name returns the file's name, for messages.
func (f *File) Name() string { return f.name }

// Close closes the file.
func (f *File) Close() error {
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

// text returns the text of the file from its beginning.
func (f *File) text() (*bufio.Reader, error) {
	raw := bufio.NewReader(io.NewSectionReader(f.file, 0, f.size))
	head, _ := raw.Peek(4) // a shorter file is neither of these
	if advice := foreign[string(head)]; advice != "" {
		return nil, errors.New(advice)
	}
	if !bytes.HasPrefix(head, []byte("\x1f\x8b")) {
		return textfile.NewReader(raw), nil
	}
	unpacked, err := gzip.NewReader(raw)
	if err != nil {
		return nil, err
	}
	return textfile.NewReader(unpacked), nil
}

// The formats of files.
const (
	JSONLines = "jsonl"
	CSV       = "csv"
	Exported  = "export" // what [Export] writes
)

// format finds out the format of the file, from its name and from the beginning of its text.
func (f *File) format(text *bufio.Reader) string {
	head, _ := text.Peek(textfile.BufferBytes) // an error comes again when the rows are read
	head = bytes.TrimSpace(head)
	switch ext := filepath.Ext(strings.TrimSuffix(strings.ToLower(f.name), ".gz")); {
	case exportedRow.Match(head[:min(len(head), 200)]):
		return Exported
	case ext == ".csv" || ext == ".tsv":
		return CSV
	case ext == ".jsonl" || ext == ".ndjson" || ext == ".json" || len(head) == 0 || head[0] == '{' || head[0] == '[':
		return JSONLines
	}
	return CSV
}
