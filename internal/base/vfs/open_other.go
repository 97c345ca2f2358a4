//go:build !windows

package vfs

import "os"

func openFile(path string, flag int) (*os.File, error) { return os.OpenFile(path, flag, 0o644) }

func rename(from, to string) error { return os.Rename(from, to) }
