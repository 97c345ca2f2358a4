package viewread_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewread"
)

func TestTypesAreThoseOfThePublishedViews(t *testing.T) {
	const file = `sink: s
source: { record: { n: int64 } }
views: [{ table: t, key: { n: d.n } }]
derived: [{ view: v, sql: "SELECT %s AS x, format('1', 0) AS untyped FROM t" }]`
	onEach(t, func(t *testing.T, system, db string) {
		f := newFixture(t, db, 1)
		f.add(0, `{"n":1}`)
		outdated := f.reader(f.parse(fmt.Sprintf(file, "n > 0")))
		f.run(f.parse(fmt.Sprintf(file, "n")))
		require.Equal(t, []string{`{"x":1,"untyped":"1"}`}, readAll(t, outdated, viewread.Query{View: "v", After: f.end()}))

		require.Empty(t, readAll(t, outdated, viewread.Query{View: "v", Where: where("untyped", "word")}))
		if system != "postgresql" {
			_, err := outdated.Read(t.Context(), viewread.Query{View: "v", Where: where("untyped", "9:30:00")})
			require.ErrorIs(t, err, viewread.ErrQuery)
		}
	})
}
