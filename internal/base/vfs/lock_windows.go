package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

// errHeld is the error of tryLock if somebody else has the lock.
const errHeld = windows.ERROR_LOCK_VIOLATION

// tryLock locks one byte far behind the end of the file. Nobody else can read a locked byte, and the
// holder's name must stay readable.
func tryLock(f *os.File, exclusive bool) error {
	how := uint32(windows.LOCKFILE_FAIL_IMMEDIATELY)
	if exclusive {
		how |= windows.LOCKFILE_EXCLUSIVE_LOCK
	}
	return windows.LockFileEx(windows.Handle(f.Fd()), how, 0, 1, 0, &windows.Overlapped{OffsetHigh: 1})
}

// unlock does nothing, because child processes don't inherit the file, and closing it is enough.
func unlock(*os.File) error { return nil }

// exists reports whether there is a process with this number.
func exists(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return errors.Is(err, os.ErrPermission)
	}
	_ = p.Release()
	return true
}
