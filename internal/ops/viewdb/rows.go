package viewdb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/internal/viewfit"
)

// Rows returns the high-water marks of all views of a database, and those of the later versions of its
// services. The Version of a service's row is that of the service. Only what says where a view stands
// in its log is filled in.
func Rows(ctx context.Context, address string) (all []driver.Row, _ error) {
	later, err := Beside(ctx, address)
	if err != nil {
		return nil, err
	}
	for _, p := range append([]Place{{Address: address}}, later...) {
		err := untouched(p.Address, func(db DB) error {
			rows, err := db.rows(ctx, p.Version)
			all = append(all, rows...)
			return err
		})
		switch {
		case err == nil:
		case p.Version > 0:
			return nil, fmt.Errorf("%s: %w", p.Name, err)
		case !errors.Is(err, ErrMissing) || len(later) == 0: // the file of version 1 may have been deleted
			return nil, err
		}
	}
	return all, nil
}

// rows returns the marks of a place. In that of a later version, only services with this version count.
func (db DB) rows(ctx context.Context, version int) (all []driver.Row, _ error) {
	if exists, err := db.Catalog().Exists(ctx, viewstate.MarksTable); err != nil || !exists {
		return nil, err
	}
	services, err := db.ServiceVersions(ctx)
	if err != nil {
		return nil, err
	}
	marks, err := db.State().AllMarks(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range slices.CompactFunc(marks, func(a, b viewstate.Mark) bool { return a.View == b.View }) {
		if version != 0 && services[m.Name] != version {
			continue
		}
		rows, err := viewfit.Rows(ctx, db.State(), m.View)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			if own, is := services[m.Name]; is && m.View == viewstate.Service(m.Name) {
				row.Version = own
			}
			all = append(all, row)
		}
	}
	return all, nil
}

// untouched is like [With], but leaves every byte of an SQLite file as it is, and works in a read-only
// folder. An ordinary connection would switch a copy to WAL mode.
func untouched(address string, do func(DB) error) error {
	if !sqlite.IsURL(address) {
		return With(address, do)
	}
	if err := Find(address); err != nil {
		return err
	}
	path, err := sqlite.Path(address)
	if err == nil {
		path, err = filepath.EvalSymlinks(path) // the write-ahead log is beside the file itself
	}
	if err != nil {
		return err
	}
	query := "mode=ro&_pragma=busy_timeout(5000)"
	if _, err := os.Stat(path + "-wal"); errors.Is(err, fs.ErrNotExist) { // so nobody has it open
		query = "immutable=1"
	}
	pool, err := sql.Open("sqlite", fileurl.New("file", path, query))
	if err != nil {
		return err
	}
	return errors.Join(do(DB{pool, sqldialect.SQLite}), pool.Close())
}
