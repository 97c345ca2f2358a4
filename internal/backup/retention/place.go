package retention

import (
	"os"
	"path/filepath"
)

// checkPlace refuses an archive folder that would be lost or removed together with the data that
// it stands in for. logDir is the folder of an embedded log, which need not exist yet, or "".
func checkPlace(archive, logDir string) error {
	dir := resolve(archive)
	if logDir != "" {
		own := resolve(logDir)
		if within(dir, own) || within(own, dir) {
			return invalidf("the archive %s and the log's folder %s must not lie inside each other: choose a folder on another disk", archive, logDir)
		}
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if isDataFolder(dir) {
			return invalidf("the archive %s is inside %s, the folder of a log or a storage node: choose a folder on another disk", archive, dir)
		}
	}
	return nil
}

// isDataFolder reports whether dir belongs to a storage node, an embedded log or local metadata.
func isDataFolder(dir string) bool {
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	}
	return has("LOCK") && (has("journal") || has("metadata"))
}

// resolve returns an absolute path without symbolic links. The end of the path need not exist.
func resolve(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(resolve(parent), filepath.Base(path))
}

// within reports whether path is dir, or lies below it.
func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}
