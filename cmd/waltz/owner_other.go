//go:build !unix

package main

import (
	"io/fs"
	"os"
)

// keepOwner does nothing: here a new file has the permissions of its folder.
func keepOwner(*os.File, fs.FileInfo) error { return nil }
