package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"syscall"
)

// SyncParents makes the name of a folder durable, and the names of the folders above it. Any of
// them may have been made just before a crash.
//
// It skips a folder that this process may not read, or whose file system can't sync folders, such
// as a read-only root below which the disk is mounted. This process has made nothing there.
func SyncParents(fsys FS, dir string) error {
	for d := path.Dir(path.Clean(dir)); ; d = path.Dir(d) {
		if err := fsys.SyncDir(d); err != nil && !Unsyncable(err) {
			return fmt.Errorf("sync folder %s: %w", d, err)
		}
		if d == path.Dir(d) {
			return nil
		}
	}
}

// Unsyncable reports whether an error of SyncDir says that this process can't sync the folder at all.
func Unsyncable(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) ||
		errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EROFS) || errors.Is(err, errors.ErrUnsupported)
}
