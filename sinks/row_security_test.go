package sinks

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestASinkRefusesAPolicyThatHidesRows(t *testing.T) {
	t.Parallel()
	address, err := url.Parse(servers.PostgreSQL(t).NewDatabase(t))
	require.NoError(t, err)
	role := "writer_" + address.Path[1:]
	require.NoError(t, sqldb.Exec(t.Context(), address.String(), "CREATE ROLE "+role+" LOGIN PASSWORD 'secret'", "GRANT ALL ON SCHEMA public TO "+role))
	address.User = url.UserPassword(role, "secret")
	client := waltztest.New(t, 1).Client()
	build := func() error {
		const file = "sink: s\nsource: { record: { id: int64 } }\nviews: [{ table: t, key: { id: d.id }, count: n }]"
		s, err := Parse("s.yaml", []byte(file), Options{DB: address.String()})
		require.NoError(t, err)
		_, err = s.Build(t.Context(), client, BuildOptions{})
		return err
	}
	require.NoError(t, build())

	require.NoError(t, sqldb.Exec(t.Context(), address.String(),
		strings.ReplaceAll(enableSecurity, "{table}", "t__v1"), "CREATE POLICY few ON t__v1 USING (id < 5)"))
	remedy := `CREATE POLICY waltz ON "t__v1" TO "` + role + `" USING (true)`
	require.ErrorContains(t, build(), remedy)

	require.NoError(t, sqldb.Exec(t.Context(), address.String(), remedy))
	require.NoError(t, build())
}
