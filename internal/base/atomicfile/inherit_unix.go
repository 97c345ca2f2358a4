//go:build unix

package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// Inherit gives a file the mode, the owner and the group of the file that it will replace. A service may
// need them to read it.
func Inherit(next *os.File, old fs.FileInfo) error {
	s := old.Sys().(*syscall.Stat_t)
	return errors.Join(next.Chmod(old.Mode().Perm()), next.Chown(int(s.Uid), int(s.Gid)))
}
