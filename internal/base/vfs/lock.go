package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// ErrLocked is returned by Lock if the file is already locked, by another process or by
// this one. [Holder] tells who holds the lock.
var ErrLocked = errors.New("file is locked")

// lockedError is the form of ErrLocked that names the holder.
type lockedError struct{ path, holder string }

func (e *lockedError) Error() string { return fmt.Sprintf("file %s is locked by %s", e.path, e.holder) }

// Unwrap returns ErrLocked.
func (e *lockedError) Unwrap() error { return ErrLocked }

// Holder returns which process holds the lock, for messages: for example "process 4711
// (waltz, since 2026-12-17 22:15:04)". err is the error that Lock returned. If nothing is
// known about the process, Holder returns "another process".
func Holder(err error) string {
	if locked, is := errors.AsType[*lockedError](err); is {
		return locked.holder
	}
	return "another process"
}

// Lock implements FS with an advisory lock. The kernel releases it when the process ends
// for any reason. Lock also writes the process's number and command into the file. They are
// used only in messages (see [Holder]).
func (OS) Lock(path string) (io.Closer, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	if err := lock(f, true); err != nil {
		return nil, err
	}
	writeHolder(f)
	return lockedFile{f}, nil
}

// lockedFile is a file whose lock this process holds.
type lockedFile struct{ *os.File }

// Close releases the lock at once. Closing alone would not: a child process that another goroutine
// is starting has a copy of the descriptor for a moment.
func (f lockedFile) Close() error {
	return errors.Join(unlock(f.File), f.File.Close())
}

// lock locks a file. If it can't, it closes the file.
func lock(f *os.File, exclusive bool) error {
	err := tryLock(f, exclusive)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errHeld):
		err = &lockedError{f.Name(), readHolder(f)}
	default:
		err = fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	return errors.Join(err, f.Close())
}

// writeHolder writes the number and command of this process into the file. It ignores
// errors, for example if the disk is full. Then messages about the lock only say less.
func writeHolder(f *os.File) {
	text := fmt.Appendf(nil, "%d %s\n", os.Getpid(), filepath.Base(os.Args[0]))
	if _, err := f.WriteAt(text, 0); err == nil {
		_ = f.Truncate(int64(len(text)))
	}
}

// readHolder returns what writeHolder has written, for messages. If there is no process with
// this number, it returns "another process". Then the text is from an earlier holder, or the
// holder runs in another container.
func readHolder(f *os.File) string {
	text, err := io.ReadAll(io.LimitReader(f, 1<<10))
	info, errInfo := f.Stat()
	number, command, found := strings.Cut(strings.TrimSpace(string(text)), " ")
	pid, errNumber := strconv.Atoi(number)
	switch {
	case errors.Join(err, errInfo, errNumber) != nil || !found || pid <= 0 || !exists(pid):
		return "another process"
	case pid == os.Getpid():
		return "this process"
	}
	return fmt.Sprintf("process %d (%s, since %s)", pid, command, info.ModTime().Format(time.DateTime))
}
