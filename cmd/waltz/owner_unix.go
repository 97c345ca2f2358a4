//go:build unix

package main

import (
	"io/fs"
	"os"
	"syscall"
)

// keepOwner gives a file the owner and the group of the file that it will replace. A service may
// need them to read it.
func keepOwner(next *os.File, old fs.FileInfo) error {
	if s, is := old.Sys().(*syscall.Stat_t); is {
		return next.Chown(int(s.Uid), int(s.Gid))
	}
	return nil
}
