package viewstate_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

func TestTheVersionIsReadBackFromAName(t *testing.T) {
	long := strings.Repeat("a", 60)
	for _, c := range []struct {
		dialect     sqldialect.Dialect
		first, name string
	}{
		{sqldialect.SQLite, "seats.db", "seats_v12.db"},
		{sqldialect.SQLite, "seats", "seats_v12"},
		{sqldialect.SQLite, "a.b_v2.sqlite3", "a.b_v2_v12.sqlite3"},
		{sqldialect.PostgreSQL, "a.b", "a.b_v12"},
		{sqldialect.PostgreSQL, long, long[:50] + "_v12"},
		{sqldialect.MySQL, long, long + "_v12"},
	} {
		require.Equal(t, c.name, viewstate.WithSuffix(c.dialect, c.first, viewstate.VersionSuffix(12)))
		version, is := viewstate.LaterVersion(c.dialect, c.first, c.name)
		require.True(t, is, c.name)
		require.Equal(t, 12, version)
	}
	for name := range strings.FieldsSeq("a.db a_v.db a_v1.db a_v02.db a_v+2.db a_v2 a_v2.db-wal b_v2.db a_v2_v3.db a_v99999999999999999999.db") {
		_, is := viewstate.LaterVersion(sqldialect.SQLite, "a.db", name)
		require.False(t, is, name)
	}
	require.Equal(t, "stock__v10001", viewstate.SinkTable("stock", 10001))
	for name, want := range map[string]bool{"stock__v1": true, "stock__v10001": true, "stock_v1": false, "stock__v": false, "stock_": false} {
		require.Equal(t, want, viewstate.IsSinkTable(name), name)
	}
}
