// Package fileurl converts between the paths of files and addresses such as file:///var/log. They differ
// on Windows, where C:\log has the address file:///C:/log. Elsewhere, no function changes a path.
package fileurl

import (
	"net/url"
	"path/filepath"
	"strings"
)

// New returns the address of an absolute path, with parameters that are already escaped.
func New(scheme, path, query string) string {
	u := url.URL{Scheme: scheme, Path: slashed(path), RawQuery: query}
	return u.String()
}

// Path returns the path that an address names.
func Path(u *url.URL) string {
	if rest := strings.TrimPrefix(u.Path, "/"); hasDrive(rest) {
		return rest
	}
	return u.Path
}

// Standard turns file://C:\log into file:///C:/log, and does the same for sqlite://. Programs and shells write
// the first form when they append a path to the scheme. Any other address is returned as it is.
func Standard(address string) string {
	scheme, rest, _ := strings.Cut(address, "://")
	namesFile := strings.EqualFold(scheme, "file") || strings.EqualFold(scheme, "sqlite")
	if !namesFile || !hasDrive(rest) {
		return address
	}
	return scheme + "://" + slashed(rest)
}

func slashed(path string) string {
	if hasDrive(path) {
		path = "/" + path
	}
	return filepath.ToSlash(path)
}

func hasDrive(path string) bool {
	volume := filepath.VolumeName(path)
	return len(volume) == len("C:") && strings.HasSuffix(volume, ":")
}
