// Package atomicfile writes a file so that neither a reader nor a crash finds a part of it. It fills a
// temporary file, syncs it, renames it, and syncs the folder. If a step up to the rename fails, it removes
// the temporary file.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/internal/base/vfs"
)

// Step is a step of a write.
type Step int

// The steps, in their order.
const (
	Fill Step = iota
	SyncFile
	Rename
	SyncFolder // readers see the new file, but a crash may bring the old one back
)

type stepError struct {
	error
	step Step
}

func (e stepError) Unwrap() error { return e.error }

// FailedAt returns the step that has caused an error of this package. For nil, it returns [Fill].
func FailedAt(err error) Step {
	e, _ := errors.AsType[stepError](err)
	return e.step
}

// Suffix ends the name of the temporary file of [Write]. A crash can leave that file behind.
const Suffix = ".tmp"

// Write creates or replaces a file that has only one writer at a time.
func Write(fsys vfs.FS, name string, data []byte) error {
	temp := name + Suffix
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	return finish(fsys, f, temp, name, err, fsys.Rename)
}

// Replace fills a temporary file that the caller has created, closes it, and gives it a name. It is for files
// that users name, so it accepts a folder that can't be synced, such as one without the permission to read.
func Replace(temp *os.File, name string, fill func(io.Writer) error) error {
	err := finish(vfs.OS{}, temp, temp.Name(), name, fill(temp), os.Rename)
	switch {
	case FailedAt(err) != SyncFolder:
		return err
	case vfs.Unsyncable(err):
		return nil
	}
	return fmt.Errorf("%s is written, but a power cut may undo that: %w", name, err)
}

// Publish is [Write] for a caller that creates the temporary file, and has its own way to rename it.
func Publish(temp *os.File, name string, data []byte, rename func(temp, name string) error) error {
	_, err := temp.Write(data)
	return finish(vfs.OS{}, temp, temp.Name(), name, err, rename)
}

type file interface {
	Sync() error
	io.Closer
}

// finish takes the steps after [Fill], whose result is err.
func finish(fsys vfs.FS, f file, temp, name string, err error, rename func(temp, name string) error) error {
	if err == nil {
		err = during(SyncFile, f.Sync())
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = during(Rename, rename(temp, name))
	}
	if err != nil {
		_ = fsys.Remove(temp) // the first error tells more
		return err
	}
	return during(SyncFolder, fsys.SyncDir(filepath.ToSlash(filepath.Dir(name))))
}

func during(step Step, err error) error {
	if err == nil {
		return nil
	}
	return stepError{err, step}
}
