//go:build !unix

package atomicfile

import (
	"io/fs"
	"os"
)

// Inherit gives a file the mode of the file that it will replace. Here, the folder decides who has access.
func Inherit(next *os.File, old fs.FileInfo) error { return next.Chmod(old.Mode().Perm()) }
