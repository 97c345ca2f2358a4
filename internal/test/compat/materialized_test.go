//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// A release without materialized views leaves the tables alone for as long as they have one.
func TestReleaseMakesWayForMaterializedViews(t *testing.T) {
	t.Parallel()
	old, now := find(t, secondRelease), find(t, checkout)
	onDatabases(t, func(t *testing.T, newDB func() string) {
		address, db := dbtest.FreeAddress(t), newDB()
		start(t, old.waltz(t), "dev", "--dir", t.TempDir(), "--listen", address, "--partitions", "1").says(t, "waltz://", 1)
		log := "waltz://" + address
		file := func(derived string) string {
			path := filepath.Join(t.TempDir(), "sales.yaml")
			text := "sink: sales\nsource: { log: %q, record: { n: int64 } }\ntarget: %q\nviews: [{ table: sales, key: { n: d.n } }]\n%s"
			require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, text, log, db, derived), 0o600))
			return path
		}
		plain, kept := file(""), file(`derived: [{ view: total, materialized: true, sql: "SELECT sum(n) AS n FROM sales" }]`)
		running := start(t, old.waltz(t), "sink", "run", plain)
		running.says(t, "state=applying", 1)
		applies := func(n string) {
			run(t, old.waltz(t), "log", "append", "--log", log, `{"n":`+n+`}`)
			running.until(t, func(ctx context.Context) error {
				if out, err := try(ctx, now.waltz(t), "sink", "export", plain); !strings.HasSuffix(out, "\n"+n+"\n") {
					return errors.Join(err, errors.New(out))
				}
				return nil
			})
		}
		applies("1")

		run(t, now.waltz(t), "sink", "rebuild", kept)
		run(t, old.waltz(t), "log", "append", "--log", log, `{"n":2}`)
		_, err := try(patient(t), old.waltz(t), "sink", "rebuild", plain)
		require.ErrorContains(t, err, "SINK050")
		run(t, now.waltz(t), "sink", "rebuild", kept)
		require.Equal(t, "n\n3\n", run(t, now.waltz(t), "sink", "export", kept, "--table", "total"))

		run(t, now.waltz(t), "sink", "rebuild", plain)
		applies("4")
	})
}
