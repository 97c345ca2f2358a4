package servicedb

import (
	"database/sql"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
)

func TestGrantsKnowEveryTableOfWaltz(t *testing.T) {
	tables := []string{migrations.LockTable, viewstate.SpellingsTable("seat", 1), "waltz_0123456789", "waltz_0123456789_abc"}
	require.NoError(t, sqldb.With("sqlite://"+t.TempDir()+"/unused.db", func(db *sql.DB) error {
		m, err := migrations.New(db, migrations.Postgres, migrations.Options{})
		require.NoError(t, err)
		files, err := m.SQL(1, 0, migrations.Plain)
		require.NoError(t, err)
		for _, f := range files {
			for _, found := range regexp.MustCompile(`CREATE TABLE (?:IF NOT EXISTS )?(\w+)`).FindAllStringSubmatch(f.SQL, -1) {
				tables = append(tables, found[1])
			}
		}
		return nil
	}))
	require.Subset(t, tables, viewstate.ServiceTables())
	for _, table := range tables {
		_, known := privilegesOn(table, GrantOptions{})
		require.True(t, known, table)
	}
}

func TestActiveVersion(t *testing.T) {
	for _, c := range []struct {
		served []bool
		names  []viewstate.Name
		want   int
	}{
		{[]bool{true, true, false}, nil, 2},
		{[]bool{false, false}, nil, 1},
		{[]bool{true, true}, []viewstate.Name{{Service: "shop", Shown: 1}}, 1},
		{[]bool{true, true}, []viewstate.Name{{Service: "other", Shown: 1}}, 2},
	} {
		s := &Survey{}
		for i, served := range c.served {
			s.Versions = append(s.Versions, Version{Service: "shop", Inventory: viewstate.Inventory{Summary: viewstate.Summary{Version: i + 1, Served: served}}})
		}
		s.findActive(t.Context(), c.names)
		for _, v := range s.Versions {
			require.Equal(t, v.Version == c.want, v.Active, c)
		}
	}
}
