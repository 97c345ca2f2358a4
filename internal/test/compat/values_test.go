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

const valuesFile = `
sink: %s
source:
  log: %q
  record: { id: int64, n: int32?, price: "decimal(10,2)", offer: "decimal(10,2)?", whole: "decimal(20,0)", day: date, at: timestamp?, token: uuid }
target: %q
views: [%s]
`

// These were right, and have every way in which a column gets its type.
const rightViews = `
  { table: sums, key: { month: month(d.day), big: d.id > 1 }, count: n,
    add: { price: d.price, whole: d.whole, twice: d.id * 2, some: 'coalesce(d.n, 0)' }, min: { least: d.price }, max: { at: d.at } },
  { table: latest, key: { id: d.id }, columns: { exact: "decimal(12,3)" },
    set: { exact: d.price, paid: 'coalesce(d.offer, d.price)', label: '"EUR " + d.price', ratio: double(d.price) / 3.0, token: d.token, n: d.n } }`

// A sink that was right goes on in its tables. One whose results are corrected asks for a new version.
func TestSinksOfARelease(t *testing.T) {
	eachDatabase(t, checkSinkValues, func(t *testing.T, old, now *release, newDB func() string) {
		address, db := dbtest.FreeAddress(t), newDB()
		start(t, old.waltz(t), "dev", "--dir", t.TempDir(), "--listen", address, "--partitions", "1").says(t, "waltz://", 1)
		log := "waltz://" + address
		file := func(name, db, views string) string {
			path := filepath.Join(t.TempDir(), name+".yaml")
			require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, valuesFile, name, log, db, views), 0o600))
			return path
		}
		put := func(id int, more string) {
			run(t, old.waltz(t), "log", "append", "--log", log, fmt.Sprintf(`{"id":%d,"whole":7,"day":"2026-03-0%[1]d","token":"0000000A-0000-4000-8000-00000000000A",%s}`, id, more))
		}
		right, wrong := file("right", db, rightViews), file("wrong", db, `{ table: gross, key: { id: d.id }, set: { twice: d.price + d.price } }`)
		put(1, `"price":100`)
		put(2, `"price":"4.50","offer":4,"n":3,"at":"2026-03-01T10:00:00+01:00"`)
		run(t, old.waltz(t), "sink", "rebuild", right)
		run(t, old.waltz(t), "sink", "rebuild", wrong)

		put(2, `"price":9.99,"offer":"8.5"`)
		put(3, `"price":10,"n":-1`)
		run(t, now.waltz(t), "sink", "rebuild", right)
		run(t, now.waltz(t), "sink", "verify", right)
		alone := file("right", newDB(), rightViews)
		run(t, old.waltz(t), "sink", "rebuild", alone)
		for _, table := range []string{"sums", "latest"} {
			require.Equal(t, run(t, now.waltz(t), "sink", "export", alone, "--table", table), run(t, now.waltz(t), "sink", "export", right, "--table", table))
		}

		_, err := try(patient(t), now.waltz(t), "sink", "rebuild", wrong)
		if old.name == secondRelease { // only its results were wrong
			require.ErrorContains(t, err, "their rows may be wrong: now decimals are added and compared as numbers")
			return
		}
		require.NoError(t, err)
		gross := selectRows(t, db, "SELECT id, twice FROM gross")
		require.Equal(t, []string{"1|200", "2|19.98", "3|20"}, gross)
	})
}
