//go:build unix

package vfs

import (
	"errors"
	"os"
	"syscall"
)

// errHeld is the error of tryLock if somebody else has the lock.
const errHeld = syscall.EWOULDBLOCK

func tryLock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

// exists reports whether there is a process with this number.
func exists(pid int) bool { return !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }
