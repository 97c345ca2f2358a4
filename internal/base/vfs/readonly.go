package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// ReadOnly returns a view of a file system that changes nothing. It needs no right to write. Its Lock
// takes a shared lock, and none if the file does not exist.
func ReadOnly(fsys FS) FS { return readOnly{fsys} }

type readOnly struct{ fs FS }

func refuse(op, path string) error { return &fs.PathError{Op: op, Path: path, Err: syscall.EROFS} }

func (readOnly) Create(path string) (File, error)        { return nil, refuse("create", path) }
func (readOnly) Remove(path string) error                { return refuse("remove", path) }
func (readOnly) Rename(from, _ string) error             { return refuse("rename", from) }
func (readOnly) MkdirAll(dir string) error               { return refuse("mkdir", dir) }
func (readOnly) SyncDir(dir string) error                { return refuse("sync", dir) }
func (r readOnly) List(dir string) ([]string, error)     { return r.fs.List(dir) }
func (r readOnly) Stat(path string) (fs.FileInfo, error) { return r.fs.Stat(path) }

func (r readOnly) Open(path string) (File, error) {
	if _, system := r.fs.(OS); system {
		f, err := openFile(path, os.O_RDONLY)
		if err != nil {
			return nil, err
		}
		return readOnlyFile{osFile{f}, path}, nil
	}
	f, err := r.fs.Open(path)
	if err != nil {
		return nil, err
	}
	return readOnlyFile{f, path}, nil
}

func (r readOnly) Lock(path string) (io.Closer, error) {
	if _, err := r.fs.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	if _, system := r.fs.(OS); !system {
		return r.fs.Lock(path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := lock(f, false); err != nil {
		return nil, err
	}
	return lockedFile{f}, nil
}

type readOnlyFile struct {
	File
	path string
}

func (f readOnlyFile) WriteAt([]byte, int64) (int, error) { return 0, refuse("write", f.path) }
func (f readOnlyFile) Truncate(int64) error               { return refuse("truncate", f.path) }
func (f readOnlyFile) Sync() error                        { return refuse("sync", f.path) }
func (f readOnlyFile) Datasync() error                    { return refuse("sync", f.path) }
