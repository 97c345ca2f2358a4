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
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestLookupsOnPostgreSQL(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnPostgreSQL)
	f := newFixture(t, servers.PostgreSQL(t).NewDatabase(t), 1)
	s := f.parse(seats)
	f.add(0, `{"seat":"A1","note":"old"}`)
	stop := f.run(s)
	read(t, f.reader(s), viewread.Query{View: "taken", After: f.end()})
	require.NoError(t, stop())

	var pipelined, truncate atomic.Bool
	source := viewread.OfSink(s)
	proxy, stopProxy := dbtest.Intercept(t, f.db, func(piece []byte) bool {
		if !bytes.Contains(piece, []byte("\x02A1")) {
			return true
		}
		pipelined.Store(bytes.Contains(piece, []byte("ROLLBACK")))
		if truncate.Swap(false) {
			assert.NoError(t, sqldb.Exec(t.Context(), f.db, "CREATE TABLE saved AS TABLE taken__v1", "TRUNCATE taken__v1", "INSERT INTO taken__v1 TABLE saved"))
		}
		return true
	})
	t.Cleanup(stopProxy)
	source.DB = proxy
	r := openReader(t, source, viewread.Options{})
	lookUp := func(seat string) *viewread.Page {
		f.exec("UPDATE waltz_high_water_marks SET applied = applied + 1") // so no recent page fits
		return read(t, r, viewread.Query{View: "taken", Where: where("seat", seat)})
	}
	require.Empty(t, lookUp("A2").Rows)
	require.Empty(t, lookUp("A3").Rows)
	truncate.Store(true)
	require.Len(t, lookUp("A1").Rows, 1, "the first snapshot sees an empty table")
	require.False(t, truncate.Load())

	f.exec("ALTER TABLE waltz_sinks ALTER created_at TYPE numeric")
	require.Len(t, lookUp("A1").Rows, 1, "a prepared statement no longer fits")
	require.True(t, pipelined.Load())

	f.exec("UPDATE waltz_high_water_marks SET stamp = -1, applied = applied + 1")
	_, err := r.Read(t.Context(), viewread.Query{View: "taken", Where: where("seat", "A1")})
	require.ErrorIs(t, err, viewread.ErrBroken)

	r.ExpireBatches()
	_, err = r.Read(t.Context(), viewread.Query{View: "taken", Where: where("seat", "A1")})
	require.ErrorIs(t, err, viewread.ErrSlow, "a lookup does not get its time twice")
}
