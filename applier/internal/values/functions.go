package values

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/waltz"
)

// Function is what changes a value for one kind.
type Function struct {
	Header waltz.Header
	Name   string // in Go
}

// Executable returns a hash of the running program. If its file can't be read, no other process has the same one.
// Call it early, because a deploy may replace the file.
var Executable = sync.OnceValue(func() string {
	sum, err := hashExecutable()
	if err != nil {
		return rand.Text()
	}
	return sum
})

func hashExecutable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", err
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()

	hash := xxh3.New()
	_, err = io.Copy(hash, file)
	return fmt.Sprintf("%016x", hash.Sum64()), err
}

// digest returns a text that two instances share only if their functions do the same. Nothing can tell that of two
// executables, so they count as different unless their authors give the values a revision.
func (s *Set) digest() string {
	var lines []string
	for declared, functions := range s.Functions {
		for _, f := range functions {
			code := declared.Revision
			if code == "" {
				code = Executable() + " " + f.Name
			}
			lines = append(lines, fmt.Sprintf("%q %q %d %q", declared.Table, declared.Lock, f.Header, code))
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%016x", xxh3.HashString(strings.Join(lines, "\n")))
}
