package vfs

import (
	"errors"
	"io/fs"
)

// Space says how large a disk is, and how much of it is free, in bytes.
type Space struct {
	Size int64
	Free int64 // what a process without privileges can use, as df shows it
}

// SpaceOf returns the space of the disk that holds a folder. If the file system does not
// tell, the error wraps [errors.ErrUnsupported].
func SpaceOf(fsys FS, dir string) (Space, error) {
	measured, ok := fsys.(interface {
		space(dir string) (Space, error)
	})
	if !ok {
		return Space{}, &fs.PathError{Op: "statfs", Path: dir, Err: errors.ErrUnsupported}
	}
	s, err := measured.space(dir)
	if err == nil && (s.Size <= 0 || s.Free < 0) { // some network file systems, and those without a limit
		err = errors.ErrUnsupported
	}
	if err != nil {
		return Space{}, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return s, nil
}

// SetSize is like SetSpace, and also makes [SpaceOf] report the limit as the size of the disk.
func (m *Mem) SetSize(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit, m.sized = bytes, true
}

func (m *Mem) space(string) (Space, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.sized {
		return Space{}, errors.ErrUnsupported
	}
	return Space{Size: m.limit, Free: max(m.limit-m.used, 0)}, nil
}
