package testrun

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// go test repeats a cached test only if its code has changed, or an environment variable or a file of
// the module that the test process itself has read. It does not see what a child process reads. So the
// functions in this file read on the child's behalf.

// watchCheckout makes the cached result of this package depend on every file of the module that
// contains the working directory. To list a folder is enough: go test then compares the sizes and
// times of its files.
func watchCheckout() error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	for !exists(filepath.Join(root, "go.mod")) {
		if root == filepath.Dir(root) {
			return nil // the test works in a temporary folder
		}
		root = filepath.Dir(root)
	}

	// The root is opened unnoticed, because even git status changes the time of .git in it.
	descriptor, err := syscall.Open(root, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", root, err)
	}
	folder := os.NewFile(uintptr(descriptor), root)
	defer folder.Close()
	names, err := folder.Readdirnames(0)
	if err != nil {
		return err
	}

	for _, name := range slices.DeleteFunc(names, generated) {
		if err := watchTree(filepath.Join(root, name)); err != nil {
			return err
		}
	}
	return nil
}

func watchTree(top string) error {
	return filepath.WalkDir(top, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && generated(entry.Name()) {
			return fs.SkipDir
		}
		return err
	})
}

// generated reports whether a folder of this name has no source files.
func generated(name string) bool {
	return strings.HasPrefix(name, ".") || slices.Contains([]string{"bin", "dist", "node_modules"}, name)
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// watchInstalled makes the cached result of this package depend on the installed servers and
// interpreters. scripts/test.sh puts their checksum into the variable.
func watchInstalled() { _ = os.Getenv("WALTZ_TEST_INSTALLED") }

// watchBin is like watchInstalled, for the programs in WALTZ_TEST_BIN, which may be outside the module.
func watchBin() { _ = os.Getenv("WALTZ_TEST_BIN_SUM") }
