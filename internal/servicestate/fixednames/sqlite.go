package fixednames

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/fileurl"
)

// link is the symbolic link to the file of the active version. Both paths are absolute.
type link struct{ path, file string }

func (l link) name() string { return filepath.Base(l.path) }

func (l link) current() bool { return sameFile(l.path, l.file) }

func sameFile(a, b string) bool {
	one, err1 := os.Stat(a)
	other, err2 := os.Stat(b)
	return err1 == nil && err2 == nil && os.SameFile(one, other)
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// set makes the link in one step. It is relative, so that the folder can be moved.
func (l link) set() error {
	target, err := filepath.Rel(filepath.Dir(l.path), l.file)
	if err != nil {
		return err
	}
	staged := l.path + ".new"
	if isLink(staged) {
		if err := os.Remove(staged); err != nil {
			return err
		}
	}
	if err := os.Symlink(target, staged); err != nil {
		return err
	}
	return os.Rename(staged, l.path)
}

func fileOf(ctx context.Context, db *sql.DB) (path string, _ error) {
	err := db.QueryRowContext(ctx, `SELECT file FROM pragma_database_list WHERE name = 'main'`).Scan(&path)
	return path, err
}

// linkTo returns the link for a version: the name of the first file, with the prefix.
func (n Names) linkTo(ctx context.Context, from Source) (link, error) {
	first, err1 := fileOf(ctx, n.DB)
	file, err2 := fileOf(ctx, from.DB)
	if err := errors.Join(err1, err2); err != nil {
		return link{}, err
	}
	l := link{path: filepath.Join(filepath.Dir(first), from.Prefix+filepath.Base(first)), file: file}
	if _, err := os.Lstat(l.path); err == nil && !isLink(l.path) && !n.isEmpty(ctx, l.path) {
		return link{}, foreign("a file " + l.path)
	}
	return l, nil
}

// isEmpty reports whether a file is a database without tables. A reader who opens the link before it
// exists creates such a file.
func (n Names) isEmpty(ctx context.Context, file string) bool {
	db := sql.OpenDB(fileConnector{n.DB.Driver(), file})
	defer db.Close()
	found, err := n.catalog(db).Relations(ctx)
	return err == nil && len(found) == 0
}

// switchSQLite creates the views in the new file, moves the link, and drops the views in the files that
// had them before.
func (n Names) switchSQLite(ctx context.Context, c *change) error {
	first, err := fileOf(ctx, n.DB)
	if err != nil {
		return err
	}
	if err := n.store(ctx, c.pending()); err != nil {
		return err
	}
	names := namesOf(c.pending())
	var files, links []string
	for _, r := range c.was {
		files = append(files, fileOfVersion(first, r.Shown), fileOfVersion(first, r.Pending))
		path := filepath.Join(filepath.Dir(first), filepath.Base(r.Name))
		if isLink(path) && path != c.link.path {
			files = append(files, path)
			links = append(links, path)
		}
	}
	if c.version != 0 {
		if err := n.replaceViews(ctx, c.link.file, names, c.views); err != nil {
			return err
		}
		if err := c.link.set(); err != nil {
			return err
		}
	}
	for _, file := range slices.Compact(slices.Sorted(slices.Values(files))) {
		if _, missing := os.Stat(file); missing != nil || sameFile(file, c.link.file) {
			continue
		}
		if err := n.replaceViews(ctx, file, names, nil); err != nil {
			return err
		}
	}
	for _, path := range links {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return n.store(ctx, c.rows(c.version, 0))
}

// fileOfVersion returns the file in which a service keeps a version, or "" for 0.
func fileOfVersion(first string, version int) string {
	switch version {
	case 0:
		return ""
	case 1:
		return first
	}
	return viewstate.WithSuffix(sqldialect.SQLite, first, viewstate.VersionSuffix(version))
}

// replaceViews drops the views of a file that have some names, and creates others, in one transaction.
func (n Names) replaceViews(ctx context.Context, file string, names []string, views []sqlviews.View) error {
	db := sql.OpenDB(fileConnector{n.DB.Driver(), file})
	defer db.Close()
	c, err := n.publisher(db).Compare(ctx, names, views, keepNone)
	if err != nil {
		return err
	}
	c.Force = true // readers' views can't follow the link to another file
	return n.publisher(db).Publish(ctx, c)
}

// fileConnector opens another file with the driver of the first one.
type fileConnector struct {
	driver driver.Driver
	path   string
}

func (c fileConnector) Driver() driver.Driver { return c.driver }

func (c fileConnector) Connect(context.Context) (driver.Conn, error) {
	const settings = "mode=rw&_txlock=immediate&_pragma=busy_timeout(5000)&_pragma=synchronous(full)&_pragma=fullfsync(1)"
	return c.driver.Open(fileurl.New("file", c.path, settings))
}
