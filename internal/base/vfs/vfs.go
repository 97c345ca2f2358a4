// Package vfs is a small interface to the file system. The storage uses nothing else to
// reach its files. There are two implementations. [OS] is the real file system. [Mem] is
// a file system in memory for tests, which can crash at every sync and make any call
// fail.
//
// The bytes of a file are durable after Sync or Datasync of the file. The creation, the
// name and the removal of a file are durable after SyncDir of its folder. When the
// machine stops, everything else may be lost, in any combination.
package vfs

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"syscall"
)

// FS is a file system. Paths use slashes. All methods may be called concurrently. Errors
// are like those of package os, so that errors.Is works with fs.ErrNotExist, fs.ErrExist
// and syscall.ENOSPC.
type FS interface {
	// Create makes an empty file and opens it for reading and writing. It fails if the
	// file exists.
	Create(path string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(path string) (File, error)
	// Remove deletes a file or an empty folder.
	Remove(path string) error
	// Rename gives a file a new name. It replaces a file that has this name.
	Rename(from, to string) error
	// List returns the names in a folder, sorted.
	List(dir string) ([]string, error)
	// Stat describes a file or folder.
	Stat(path string) (fs.FileInfo, error)
	// MkdirAll makes a folder and its parents, if they do not exist.
	MkdirAll(dir string) error
	// SyncDir makes creations, renames and removals in a folder durable.
	SyncDir(dir string) error
	// Lock takes an exclusive lock on a file, and creates the file if needed. The lock is
	// held until the returned Closer is closed or the process ends. If the file is
	// already locked, Lock does not wait, but returns an error that wraps ErrLocked.
	Lock(path string) (io.Closer, error)
}

// Unreadable reports whether an error of ReadAt or Open says that the disk can't read its
// data. The cause may be permanent or temporary. See [ReadFull].
func Unreadable(err error) bool {
	return slices.ContainsFunc(unreadable[:], func(errno syscall.Errno) bool { return errors.Is(err, errno) })
}

// File is an open file. ReadAt and WriteAt may be called concurrently if their ranges do
// not overlap.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Size returns the length in bytes.
	Size() (int64, error)
	// Truncate sets the length.
	Truncate(size int64) error
	// Sync makes the data and all metadata durable.
	Sync() error
	// Datasync makes the data durable, and the metadata that is needed to read the data.
	Datasync() error
}
