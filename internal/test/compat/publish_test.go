//go:build compat

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// Processes of a release and of the checkout take turns with one registry, as in a rolling deployment.
func TestSinkVersionsInTurns(t *testing.T) {
	eachDatabase(t, checkSinkVersions, func(t *testing.T, old, now *release, newDB func() string) {
		address, db, dir := dbtest.FreeAddress(t), newDB(), t.TempDir()
		start(t, old.waltz(t), "dev", "--dir", t.TempDir(), "--listen", address, "--partitions", "2").says(t, "waltz://", 1)
		log := "waltz://" + address
		run(t, old.waltz(t), "log", "append", "--log", log, `{"n":5}`)
		sink := func(r *release, verb string, version int, more ...string) string {
			file := filepath.Join(dir, fmt.Sprint(version, ".yaml"))
			require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
sink: sales
version: %d
source: { log: %q, record: { n: int64 } }
target: %q
views: [{ table: sales, key: { n: d.n }, add: { amount: d.n * %[1]d } }]
derived: [{ view: largest, sql: SELECT max(amount) AS amount FROM sales }]
`, version, log, db), 0o600))
			return run(t, r.waltz(t), append([]string{"sink", verb, file}, more...)...)
		}
		shown := func(version int) {
			t.Helper()
			for _, r := range []*release{old, now} {
				sink(r, "rebuild", version)
				require.Equal(t, fmt.Sprintf("amount\n%d\n", 5*version), sink(r, "export", version, "--table", "largest"))
			}
		}
		sink(old, "rebuild", 1)
		sink(old, "rebuild", 2)
		sink(now, "promote", 2)
		sink(now, "promote", 2, "--back")
		shown(1)
		sink(now, "rebuild", 3)
		sink(old, "promote", 3)
		shown(3)
		sink(now, "drop", 3, "--version", "2")
		sink(old, "promote", 3, "--back")
		shown(1)
		sink(now, "drop", 1, "--all")
		shown(2)
	})
}
