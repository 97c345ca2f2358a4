//go:build darwin || freebsd

package vfs

import "golang.org/x/sys/unix"

func (OS) space(dir string) (Space, error) {
	var s unix.Statfs_t
	err := unix.Statfs(dir, &s)
	unit := int64(s.Bsize)
	return Space{Size: int64(s.Blocks) * unit, Free: max(int64(s.Bavail), 0) * unit}, err
}
