package dbtest

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// runVariable is an environment variable. It names a folder that all packages of one run share,
// on the same file system as the servers. scripts/test.sh sets it.
const runVariable = "WALTZ_TEST_RUN_DIR"

// originalOf returns where this run keeps a new data folder for a kind of server, or "".
func originalOf(name string) string {
	// Each run has another folder, which changes no result. Unlike os.Getenv, this call does not
	// make the variable a part of the key in Go's test cache.
	dir, _ := syscall.Getenv(runVariable)
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, name)
}

// initialize creates the data folder, as a copy of original if that exists. Otherwise it calls
// install, and saves the result as original, unless that is "". Other processes wait for the result.
func initialize(h *home, original string, install func(*home) error) error {
	if original == "" {
		return install(h)
	}
	lock, err := os.Create(original + ".lock")
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	if _, err := os.Stat(original); err == nil {
		return h.run("cp", "-Rp", original, h.path("data"))
	}
	if err := install(h); err != nil {
		return err
	}
	if err := h.run("cp", "-Rp", h.path("data"), h.path("copy")); err != nil {
		return err
	}
	return os.Rename(h.path("copy"), original)
}
