package viewread_test

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestARewriteOfTheApplicationsTableRepeatsTheRead(t *testing.T) {
	t.Parallel()
	f := newFixture(t, servers.PostgreSQL(t).NewDatabase(t), 1)
	f.exec("CREATE TABLE prices (cents integer)", "INSERT INTO prices VALUES (100)")
	s := f.parse(seats + "derived:\n  - { view: priced, sql: 'SELECT seat, cents FROM taken, prices' }")
	f.add(0, `{"seat":"A1","note":""}`)
	f.run(s)
	read(t, f.reader(s), viewread.Query{View: "priced", After: f.end()})

	var rewrite atomic.Bool
	proxy, stopProxy := dbtest.Intercept(t, f.db, func(piece []byte) bool {
		if bytes.Contains(piece, []byte("\x02A1")) && rewrite.Swap(false) {
			assert.NoError(t, sqldb.Exec(t.Context(), f.db, "ALTER TABLE prices ADD id uuid DEFAULT gen_random_uuid()"))
		}
		return true
	})
	t.Cleanup(stopProxy)
	source := viewread.OfSink(s)
	source.DB = proxy
	r := openReader(t, source, viewread.Options{})
	read(t, r, viewread.Query{View: "priced"})

	rewrite.Store(true)
	page := read(t, r, viewread.Query{View: "priced", Where: where("seat", "A1")})

	require.False(t, rewrite.Load())
	require.Len(t, page.Rows, 1)
}
