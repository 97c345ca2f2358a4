package testrun

import (
	"os"
	"path/filepath"
	"testing"
)

// Printed calls an example, and returns what it has written to standard output. It replaces os.Stdout
// meanwhile, so the test must not be parallel.
func Printed(t testing.TB, example func()) string {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	stdout := os.Stdout
	os.Stdout = file
	defer func() { os.Stdout = stdout }()
	example()

	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
