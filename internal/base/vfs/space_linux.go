package vfs

import (
	"cmp"

	"golang.org/x/sys/unix"
)

func (OS) space(dir string) (Space, error) {
	var s unix.Statfs_t
	err := unix.Statfs(dir, &s)
	unit := int64(cmp.Or(s.Frsize, s.Bsize)) //nolint:unconvert // 32 bits on some processors
	return Space{Size: int64(s.Blocks) * unit, Free: int64(s.Bavail) * unit}, err
}
