// Package passed remembers which parts of a long run have passed for a commit. So a
// command can be stopped, and goes on with the other parts when it is started again.
package passed

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Parts are the parts that have passed. They are stored in a file. Its first line is the
// commit, and each other line is the name of a part.
type Parts struct {
	file   string
	commit string // "" if there are uncommitted changes
	names  map[string]bool
}

// Open reads the parts that have passed for the commit that is checked out. If there are
// uncommitted changes, there are none.
func Open(file string) (*Parts, error) {
	commit, err := head()
	if err != nil {
		return nil, err
	}
	p := &Parts{file: file, commit: commit, names: map[string]bool{}}
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if lines := strings.Split(string(text), "\n"); commit != "" && lines[0] == commit {
		for _, name := range lines[1:] {
			p.names[name] = true
		}
	}
	return p, nil
}

// Has reports whether a part has passed.
func (p *Parts) Has(name string) bool { return p.names[name] }

// Add remembers that a part has passed. It does nothing if there are uncommitted changes.
func (p *Parts) Add(name string) error {
	now, err := Open(p.file) // another process may have added parts
	if err != nil || now.commit == "" || now.commit != p.commit {
		return err
	}
	p.names = now.names
	if err := os.MkdirAll(filepath.Dir(p.file), 0o755); err != nil {
		return err
	}
	p.names[name] = true
	text := p.commit
	for name := range p.names {
		text += "\n" + name
	}
	next := fmt.Sprintf("%s.%d", p.file, os.Getpid())
	return errors.Join(os.WriteFile(next, []byte(text), 0o644), os.Rename(next, p.file))
}

// head returns the commit that is checked out, or "" if there are uncommitted changes.
func head() (string, error) {
	changes, err := exec.Command("git", "status", "--porcelain").Output()
	if err != nil {
		return "", fmt.Errorf("git status: %w", err)
	}
	if len(changes) > 0 {
		return "", nil
	}
	commit, err := exec.Command("git", "rev-parse", "HEAD").Output()
	if err != nil {
		return "", fmt.Errorf("git rev-parse: %w", err)
	}
	return strings.TrimSpace(string(commit)), nil
}
