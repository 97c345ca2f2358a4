package testrun

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// LastRelease is the commit of the last release, which is 0.9.0.
const LastRelease = "eb11a473"

// ReleaseSource puts the source of a commit into the user's cache, and returns its folder. That stays the
// same from run to run, so the go command compiles it only once.
func ReleaseSource(commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	source := filepath.Join(cache, "waltz", "releases", commit)
	if _, err := os.Stat(source); !errors.Is(err, fs.ErrNotExist) {
		return source, err
	}

	const script = `set -eo pipefail; cd "$(git rev-parse --show-toplevel)"
		mkdir -p "$2.$$"; git archive "$1" | tar -x -C "$2.$$"; mv "$2.$$" "$2"`
	if out, err := exec.Command("bash", "-c", script, "bash", commit, source).CombinedOutput(); err != nil {
		return "", fmt.Errorf("unpack %s: %w: %s", commit, err, out)
	}
	return source, nil
}
