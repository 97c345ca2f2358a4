package viewdb

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// Place is a file, a schema or a database in which a service keeps a Version above 1.
type Place struct {
	Version int
	Name    string // such as "the schema public_v2"
	Address string // it has the password of the database beside which it is
}

// Beside returns the places beside a database that have the name of a version, in ascending order.
// They may be empty, or belong to somebody else.
func Beside(ctx context.Context, address string) (all []Place, err error) {
	if sqlite.IsURL(address) {
		all, err = filesBeside(address)
	} else {
		err = With(address, func(db DB) (err error) {
			all, err = db.schemasBeside(ctx, address)
			return err
		})
	}
	slices.SortFunc(all, func(a, b Place) int { return cmp.Compare(a.Version, b.Version) })
	return all, err
}

func filesBeside(address string) (all []Place, _ error) {
	path, err := sqlite.Path(address)
	if err != nil {
		return nil, err
	}
	dir := filepath.Dir(path)
	files, _ := os.ReadDir(dir) // a folder that can't be listed may still have the database itself
	for _, f := range files {
		if version, is := viewstate.LaterVersion(sqldialect.SQLite, filepath.Base(path), f.Name()); is {
			later := fileurl.New("sqlite", filepath.Join(dir, f.Name()), "")
			all = append(all, Place{version, "the file " + f.Name(), later})
		}
	}
	return all, nil
}

func (db DB) schemasBeside(ctx context.Context, address string) (all []Place, _ error) {
	base, err := safeurl.Parse(address)
	if err != nil {
		return nil, err
	}
	own, err := db.Catalog().Schema(ctx)
	if err != nil {
		return nil, err
	}
	names, err := db.Catalog().Schemas(ctx)
	for _, name := range names {
		u := *base
		switch version, is := viewstate.LaterVersion(db.Dialect, own, name); {
		case is && db.Dialect == sqldialect.PostgreSQL:
			query := u.Query()
			query.Set(pgdial.SchemaParameter, name)
			u.RawQuery = query.Encode()
			all = append(all, Place{version, "the schema " + name, u.String()})
		case is:
			u.Path, u.RawPath = "/"+name, ""
			all = append(all, Place{version, "the database " + name, u.String()})
		}
	}
	return all, err
}

// Place returns the database itself as a place, whose Version is 0. address is its address.
func (db DB) Place(ctx context.Context, address string) (Place, error) {
	if db.Dialect == sqldialect.SQLite {
		path, err := sqlite.Path(address)
		return Place{Name: "the file " + filepath.Base(path), Address: address}, err
	}
	name, err := db.Catalog().Schema(ctx)
	if db.Dialect == sqldialect.PostgreSQL {
		return Place{Name: "the schema " + name, Address: address}, err
	}
	return Place{Name: "the database " + name, Address: address}, err
}
