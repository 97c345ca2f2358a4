//go:build !linux

package vfs

import (
	"os"
	"syscall"
)

var unreadable = [...]syscall.Errno{syscall.EIO}

// datasync makes a full sync, because there is no cheaper call that reaches the disk.
func datasync(f *os.File) error { return f.Sync() }
