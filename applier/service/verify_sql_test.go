package service_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The own SQL reads a declared table with an index, and the version has a schema or a file of its own.
func TestVerifySQLFindsAWrongRowOfOwnSQL(t *testing.T) {
	type visit struct{ Guest int64 }
	type guest struct{ Visits int64 }
	guests := service.NewTable[int64, guest]("guests")
	service.NewGroup(guests, "by_visits", func(_ int64, g guest) (int64, bool) { return g.Visits, true })
	events := []service.Event{
		service.Apply("visited", func(w *service.Writes, v visit) { guests.Upsert(w, v.Guest, func(g *guest) { g.Visits++ }) }, guests),
		service.On("visited", func(ctx context.Context, tx service.Tx, v visit) error {
			return tx.Exec(ctx, `INSERT INTO stamps SELECT $1 + 0, sum(visits) FROM guests`, v.Guest)
		}, service.ChangesNothing[visit]()),
	}
	const create = `CREATE TABLE IF NOT EXISTS stamps (guest BIGINT, total BIGINT PRIMARY KEY)`

	testrun.Also(testrun.OnPostgreSQL)
	for _, system := range dbtest.Systems() {
		if system == "mariadb" { // its user reaches every database, so package verify refuses it
			continue
		}
		t.Run(system, func(t *testing.T) {
			s := newSite(t, system, 1).tables(create).version(2)
			s.after(events, visit{7}, visit{7}, visit{8})
			check := func() *verify.Result {
				result, err := service.VerifySQL(t.Context(), s.Options, s.emptied().Database, verify.Options{}, events...)
				require.NoError(t, err)
				return result
			}
			require.Equal(t, "view test: replayed 4 transactions\n  ok     stamps: 3 rows", check().String())

			if system == "sqlite" {
				s.address = strings.TrimSuffix(s.address, ".db") + "_v2.db"
				s.sql(`UPDATE stamps SET guest = 9 WHERE total = 3`)
			} else {
				s.sql(`UPDATE public_v2.stamps SET guest = 9 WHERE total = 3`)
			}
			require.Equal(t, []string{"row (total=3) has guest=9 instead of 8"}, check().Tables[0].Differences)

			v, err := service.Verify(t.Context(), s.Options, events...)
			require.NoError(t, err)
			require.Contains(t, v.String(), "not checked: the own SQL")
			v.AddSQL(check())
			require.False(t, v.OK())
			require.Contains(t, v.String(), "own-sql: WRONG\n  table stamps: row (total=3)")
			require.Empty(t, v.Unchecked)
		})
	}
}
