package vfs

import "golang.org/x/sys/windows"

func (OS) space(dir string) (Space, error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return Space{}, err
	}
	var free, size uint64
	err = windows.GetDiskFreeSpaceEx(name, &free, &size, nil)
	return Space{Size: int64(size), Free: int64(free)}, err
}
