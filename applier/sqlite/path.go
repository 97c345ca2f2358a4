package sqlite

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// scheme is the scheme of addresses.
const scheme = "sqlite"

// forms shows in errors how to write an address.
const forms = "sqlite://FILE for a relative path, or sqlite:///FOLDER/FILE for an absolute one"

// IsURL reports whether file begins with "sqlite:", so that it is an address and not
// a path. To open a file with such a name, write ./sqlite:name.
func IsURL(file string) bool {
	name, _, found := strings.Cut(file, ":")
	return found && strings.EqualFold(name, scheme)
}

// Path returns the absolute path of a file. file is a path or an address:
//
//	sqlite:///var/tmp/a.db    an absolute path
//	sqlite://data/a.db        a relative path; so is sqlite:data/a.db
//
// A relative path begins in the working directory. If file is another form of address, the error
// says how to write it.
func Path(file string) (string, error) {
	if IsURL(file) {
		path, relative, err := urlPath(file)
		if !relative {
			return path, err
		}
		return filepath.Abs(path)
	}
	if file == "" || strings.HasPrefix(file, ":memory:") || strings.Contains(file, "://") {
		return "", fmt.Errorf("database %q: want the path of a file, or %s; a database in memory can't be used, because each connection would have its own", safeurl.Show(file), forms)
	}
	return filepath.Abs(file)
}

// Absolute returns an address that names the same file in every working directory. A relative
// path in it begins in the folder dir. Whatever is not an SQLite address with a relative path is
// returned as it is.
func Absolute(address, dir string) (string, error) {
	if !IsURL(address) {
		return address, nil
	}
	path, relative, err := urlPath(address)
	if !relative {
		return address, err
	}
	path, err = filepath.Abs(filepath.Join(dir, path))
	if err != nil {
		return address, err
	}
	return fileurl.New(scheme, path, ""), nil
}

// urlPath returns the path in an address. After an error, relative is false.
func urlPath(addr string) (path string, relative bool, _ error) {
	wrong := func() error {
		return fmt.Errorf("database %q: want %s, and nothing else", safeurl.Show(addr), forms)
	}
	_, rest, _ := strings.Cut(fileurl.Standard(addr), ":")
	if rest = strings.TrimPrefix(rest, "//"); !strings.HasPrefix(rest, "/") {
		path, err := url.PathUnescape(rest)
		if err != nil || !namesRelativeFile(rest) {
			return "", false, wrong()
		}
		return path, true, nil
	}
	u, err := safeurl.Parse(addr)
	if err != nil {
		return "", false, fmt.Errorf("database %q: %w", safeurl.Show(addr), err)
	}
	if u.OmitHost || strings.HasSuffix(u.Path, "/") || u.RawQuery != "" || u.ForceQuery || u.Fragment != "" {
		return "", false, wrong()
	}
	return filepath.Clean(fileurl.Path(u)), false, nil
}

// namesRelativeFile reports whether the end of an address can only mean a relative path. A user, a
// host, parameters, :memory: and the home folder would open another file than intended.
func namesRelativeFile(text string) bool {
	if strings.ContainsAny(text, ":@?#") || strings.HasPrefix(text, "~") || strings.HasPrefix(text, "localhost/") {
		return false
	}
	name := text[strings.LastIndexByte(text, '/')+1:]
	return name != "" && name != "." && name != ".."
}
