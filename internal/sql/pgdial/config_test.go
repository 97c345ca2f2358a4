package pgdial

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
)

func TestAConfigurationTakesOtherPasswordsOnlyIfTheProgramSetsNone(t *testing.T) {
	t.Setenv("PGPASSWORD", "")
	for name, c := range map[string]struct {
		passfile, own, want string
		shared              bool
	}{
		"passfile":       {passfile: "*:*:*:*:old", want: "rotated"},
		"own_over_file":  {passfile: "*:*:*:*:old", own: "own", want: "own"},
		"shared":         {shared: true, want: "shared"},
		"own_over_other": {shared: true, own: "own", want: "own"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "pgpass")
			require.NoError(t, os.WriteFile(file, []byte(c.passfile), 0o600))
			given, err := pgxpool.ParseConfig("postgres://" + name + "@db.invalid/app?passfile=" + file)
			require.NoError(t, err)
			conn := given.ConnConfig
			if c.own != "" {
				conn.Password = c.own
			}
			if c.shared {
				SharePassword(conn, func(_ context.Context, next *pgx.ConnConfig) error {
					next.Password = "shared"
					return nil
				})
			}
			config, err := Adopt(given)
			require.NoError(t, err)

			require.NoError(t, os.WriteFile(file, []byte("*:*:*:*:rotated"), 0o600))
			require.NoError(t, (&route{config: config}).callHooks(t.Context(), conn))

			require.Equal(t, c.want, conn.Password)
		})
	}
}
