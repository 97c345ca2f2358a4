package viewstate

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// VersionSuffix returns the end of a name that belongs to a version, such as _v2.
func VersionSuffix(version int) string { return "_v" + strconv.Itoa(version) }

// cutVersionSuffix is the inverse of [VersionSuffix]. The version is 0 if the name has no such suffix.
func cutVersionSuffix(name string) (base string, version int) {
	version, _ = strconv.Atoi(name[len(strings.TrimRight(name, "0123456789")):]) // 0 without digits
	if base, has := strings.CutSuffix(name, VersionSuffix(version)); has {
		return base, version
	}
	return name, 0
}

// WithSuffix returns the name of the file, schema or database for a later version of a service.
// first is the name for version 1, and suffix is a [VersionSuffix].
func WithSuffix(d sqldialect.Dialect, first, suffix string) string {
	switch d {
	case sqldialect.SQLite:
		extension := filepath.Ext(first)
		return strings.TrimSuffix(first, extension) + suffix + extension
	case sqldialect.PostgreSQL: // a name has at most 63 bytes
		return fmt.Sprintf("%.50s%s", first, suffix)
	}
	return first + suffix
}

// LaterVersion is the inverse of [WithSuffix]. It returns the version above 1 to which a name belongs.
func LaterVersion(d sqldialect.Dialect, first, name string) (version int, is bool) {
	stem := name
	if d == sqldialect.SQLite {
		stem = strings.TrimSuffix(name, filepath.Ext(first))
	}
	_, version = cutVersionSuffix(stem)
	return version, version > 1 && name == WithSuffix(d, first, VersionSuffix(version))
}

// SinkTable returns the name that a table of a sink's version has in the database, such as stock__v2.
func SinkTable(table string, version int) string { return table + "_" + VersionSuffix(version) }

// IsSinkTable reports whether a name has the form of a [SinkTable].
func IsSinkTable(name string) bool {
	base, version := cutVersionSuffix(name)
	return version > 0 && strings.HasSuffix(base, "_")
}
