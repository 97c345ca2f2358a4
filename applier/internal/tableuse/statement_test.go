package tableuse

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

type onMySQL struct{ driver.Marks }

func (onMySQL) Pool() (*sql.DB, sqldialect.Dialect) { return nil, sqldialect.MySQL }

func TestOnlyNamesInThePlaceOfATableCount(t *testing.T) {
	tables := &Tables{Options: Options{DB: onMySQL{}}, isView: map[string]bool{"items": false, "users": false, "order": false}}
	for text, want := range map[string]string{
		"SELECT users, 'from users' FROM items ORDER BY 1, users -- join users":       "items >",
		"SELECT 1 FROM shop.`Items` i, users u JOIN `order` USING (id)":               "items users order >",
		"INSERT INTO items (id, users) VALUES (1, 'into users'), (2, users)":          "items > items",
		"INSERT items SELECT id FROM users ON DUPLICATE KEY UPDATE `order` = 1":       "items users > items",
		"UPDATE IGNORE items SET a = 1, users = (SELECT 1 FROM users)":                "items users > items",
		"DELETE FROM items WHERE id IN (SELECT id FROM (SELECT 1 FROM users) AS own)": "items users > items",
		"SELECT replace(users, 'a', 'b') FROM items":                                  "items >",
	} {
		s := tables.parse(text)
		require.Equal(t, want, strings.TrimSpace(strings.Join(s.named, " ")+" > "+strings.Join(s.written, " ")), text)
	}
}
