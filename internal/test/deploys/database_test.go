package deploys

import (
	"database/sql"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// database is the service's database, with the tables of all versions.
type database struct {
	service.Database
	t       *testing.T
	system  string
	address string
}

func newDatabase(t *testing.T, system string) *database {
	d := &database{t: t, system: system}
	switch system {
	case "sqlite":
		d.address = "sqlite://" + filepath.Join(t.TempDir(), "office.db")
		d.Database = sqlite.At(d.address)
	case "postgresql":
		d.address = servers.PostgreSQL(t).NewDatabase(t)
		d.Database = postgres.At(d.address)
	default:
		d.address = servers.MariaDB(t).NewDatabase(t)
		d.Database = mysql.At(d.address)
	}
	return d
}

// addressOf returns where the manual says that the tables of a version are.
func (d *database) addressOf(version int) string {
	if version == 1 {
		return d.address
	}
	suffix := fmt.Sprint("_v", version)
	if d.system == "sqlite" {
		return strings.TrimSuffix(d.address, ".db") + suffix + ".db"
	}
	u, err := url.Parse(d.address)
	require.NoError(d.t, err)
	if d.system == "postgresql" {
		query := u.Query()
		query.Set("search_path", "public"+suffix)
		u.RawQuery = query.Encode()
	} else {
		u.Path += suffix
	}
	return u.String()
}

// row has the values of a row by their columns. It lacks those that are null.
type row map[string]string

// dump returns the rows of some tables of a version.
func (d *database) dump(version int, tables ...string) map[string][]row {
	db, err := sqldb.Open(d.addressOf(version))
	require.NoError(d.t, err)
	defer db.Close()
	all := map[string][]row{}
	for _, table := range tables {
		name := viewstate.AsidePrefix + table
		if _, err := db.ExecContext(d.t.Context(), "SELECT 1 FROM "+name+" WHERE 1 = 0"); err != nil {
			name = table // it is not aside
		}
		all[table] = d.rowsOf(db, name)
	}
	return all
}

func (d *database) rowsOf(db *sql.DB, table string) (all []row) {
	rows, err := db.QueryContext(d.t.Context(), "SELECT * FROM "+table)
	require.NoError(d.t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(d.t, err)
	cells := make([]sql.NullString, len(columns))
	var targets []any
	for i := range cells {
		targets = append(targets, &cells[i])
	}
	for rows.Next() {
		require.NoError(d.t, rows.Scan(targets...))
		r := row{}
		for i, cell := range cells {
			if cell.Valid {
				r[columns[i]] = cell.String
			}
		}
		all = append(all, r)
	}
	require.NoError(d.t, rows.Err())
	return all
}
