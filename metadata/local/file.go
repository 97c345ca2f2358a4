package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"syscall"

	"github.com/waltz-log/waltz/internal/base/atomicfile"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/metadata"
)

// The format of the file. Numbers are little endian:
//
//	offset size
//	     0    8  magic "WALTZMD\n"
//	     8    4  CRC-32C of everything from byte 12 on
//	    12    4  format version
//	    16    8  length of what follows, in bytes
//	    24    .  entries in the order of their keys, each:
//	               4  length of the key
//	               4  length of the value
//	               8  version
//	               .  key, value
const (
	magic         = "WALTZMD\n"
	formatVersion = 1
	headerSize    = 24
	entryHeader   = 16
	fileBytesMax  = 1 << 30

	tempName = FileName + atomicfile.Suffix
	lockName = "LOCK"
)

// FileName is the name of the file, in the store's folder.
const FileName = "metadata"

// CorruptError is returned if the metadata file is damaged.
type CorruptError struct {
	Path   string
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("metadata file %s is damaged: %s; restore it from a backup", e.Path, e.Reason)
}

// file is the file that keeps the tree on disk.
type file struct {
	fs  vfs.FS
	dir string
}

// unknownError is a failure after which the old or the new state may be on disk.
type unknownError struct{ err error }

func (e *unknownError) Error() string   { return e.err.Error() }
func (e *unknownError) Unwrap() []error { return []error{metadata.ErrUnknown, e.err} }

func isUnknown(err error) bool { return errors.Is(err, metadata.ErrUnknown) }

// load reads the file. If there is none, the tree is empty. It also removes the temporary
// file of an interrupted replace.
func (f *file) load() (map[string]entry, error) {
	name := path.Join(f.dir, FileName)
	if err := f.fs.Remove(path.Join(f.dir, tempName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("remove %s: %w", tempName, err)
	}
	b, err := readAll(f.fs, name)
	if errors.Is(err, fs.ErrNotExist) {
		return map[string]entry{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read metadata file %s: %w", name, err)
	}
	return decode(name, b)
}

func readAll(fsys vfs.FS, name string) ([]byte, error) {
	h, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	size, err := h.Size()
	if err != nil {
		return nil, err
	}
	if size > fileBytesMax {
		return nil, &CorruptError{Path: name, Reason: fmt.Sprintf("it has %d bytes, and at most %d are allowed", size, fileBytesMax)}
	}
	b := make([]byte, size)
	if n, err := h.ReadAt(b, 0); err != nil && (!errors.Is(err, io.EOF) || n != len(b)) {
		return nil, err
	}
	return b, nil
}

// replace replaces the file by one with the new tree. If the error is not
// [metadata.ErrUnknown], nothing has changed.
func (f *file) replace(entries map[string]entry) error {
	name := path.Join(f.dir, FileName)
	err := atomicfile.Write(f.fs, name, encode(entries))
	if err == nil {
		return nil
	}
	err = fmt.Errorf("write metadata file %s: %w", name, err)
	// A failed sync is final, because nobody knows what it has written. But some file systems
	// notice only then that the disk is full, and a write can be tried again with a new file.
	if step := atomicfile.FailedAt(err); step == atomicfile.Fill || step == atomicfile.SyncFile && errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return &unknownError{err}
}

func encode(entries map[string]entry) []byte {
	le := binary.LittleEndian
	b := make([]byte, headerSize)
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		e := entries[key]
		if e.announced != nil {
			continue // it does not outlive the process
		}
		b = le.AppendUint32(b, uint32(len(key)))
		b = le.AppendUint32(b, uint32(len(e.value)))
		b = le.AppendUint64(b, uint64(e.version))
		b = append(append(b, key...), e.value...)
	}
	copy(b, magic)
	le.PutUint32(b[12:], formatVersion)
	le.PutUint64(b[16:], uint64(len(b)-headerSize))
	le.PutUint32(b[8:], record.Checksum(b[12:]))
	return b
}

func decode(name string, b []byte) (map[string]entry, error) {
	le := binary.LittleEndian
	damaged := func(format string, args ...any) error {
		return &CorruptError{Path: name, Reason: fmt.Sprintf(format, args...)}
	}
	if len(b) < headerSize || string(b[:8]) != magic {
		return nil, damaged("it does not begin like a metadata file")
	}
	if got, want := record.Checksum(b[12:]), le.Uint32(b[8:]); got != want {
		return nil, damaged("its checksum is %08x, but the header says %08x", got, want)
	}
	if v := le.Uint32(b[12:]); v > formatVersion {
		return nil, fmt.Errorf("metadata file %s has format %d: %w", name, v, metadata.ErrNewerFormat)
	} else if v < 1 {
		return nil, damaged("there is no format version %d", v)
	}
	if n := le.Uint64(b[16:]); n != uint64(len(b)-headerSize) {
		return nil, damaged("%d bytes follow the header, which says %d", len(b)-headerSize, n)
	}
	entries, before := map[string]entry{}, ""
	for b = b[headerSize:]; len(b) > 0; {
		if len(b) < entryHeader {
			return nil, damaged("%d bytes are too few for an entry", len(b))
		}
		key, value := uint64(le.Uint32(b)), uint64(le.Uint32(b[4:]))
		if entryHeader+key+value > uint64(len(b)) {
			return nil, damaged("an entry is longer than the file")
		}
		body := b[entryHeader : entryHeader+key+value]
		if string(body[:key]) <= before {
			return nil, damaged("key %q follows %q", body[:key], before)
		}
		before = string(body[:key])
		entries[before] = entry{value: body[key:], version: metadata.Version(le.Uint64(b[8:]))}
		b = b[entryHeader+key+value:]
	}
	return entries, nil
}

// makeDir creates a folder and its parents, and syncs them. It also syncs folders that
// exist already, since they may have been created just before a crash. If the folder has
// a metadata file, all this was done before.
func makeDir(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(path.Join(dir, FileName)); err == nil {
		return nil
	}
	if err := fsys.MkdirAll(dir); err != nil {
		return fmt.Errorf("make folder %s: %w", dir, err)
	}
	return vfs.SyncParents(fsys, dir)
}
