package sqltable_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// Statements are prepared while the statistics say that a table is empty or tiny. Then it grows.
func TestPostgreSQLUsesThePrimaryKey(t *testing.T) {
	db := open(t, sqldialect.PostgreSQL)
	columns := []string{"tenant int64", "id int64", "n int64"}
	for _, atFirst := range []int{0, 3} {
		for _, table := range []*sqltable.Table{
			db.create(t, fmt.Sprint("single", atFirst), 1, columns[1:], []string{"n"}),
			db.create(t, fmt.Sprint("composite", atFirst), 2, columns),
			db.create(t, fmt.Sprint("indexed", atFirst), 2, columns, []string{"tenant"}, []string{"tenant", "n"}, []string{"n", "id"}),
		} {
			grow := func(from, to int) string {
				return fmt.Sprintf("INSERT INTO %s SELECT %s i, 0 FROM generate_series(%d, %d) AS i", table.Name, []string{1: "", 2: "0,"}[table.Keys], from, to)
			}
			var some rows
			for id := range int64(50) {
				some = append(some, []schema.Value{{}, {Int: -id}, {}}[2-table.Keys:])
			}
			db.exec(t, grow(1, atFirst))
			db.exec(t, "ANALYZE "+table.Name)
			require.NoError(t, db.write(func(c sqltable.Conn) error {
				usual := ask(t, c, settings)
				for range 8 { // the server keeps a plan after five executions
					require.NoError(t, table.Load(t.Context(), c, some, nil))
					require.NoError(t, table.Delete(t.Context(), c, some))
				}
				require.NoError(t, c.Exec(t.Context(), grow(atFirst+1, testrun.Size(10_000, 10_000, 1_000_000))))
				require.NoError(t, table.Insert(t.Context(), c, some))
				others := fmt.Sprintf(`SELECT CAST(sum(pg_stat_get_xact_numscans(oid)) AS text) FROM pg_class WHERE relname ~ '^%s(_[0-9])?$'`, table.Name)
				before := ask(t, c, others)
				require.NoError(t, table.Put(t.Context(), c, some))
				require.NoError(t, table.Load(t.Context(), c, some, func([]schema.Value) error { return nil }))
				require.Equal(t, usual, ask(t, c, settings))
				require.NoError(t, table.Delete(t.Context(), c, some))
				require.Equal(t, usual, ask(t, c, settings))
				require.Equal(t, before, ask(t, c, others), "scans of table %s and of its other indexes", table.Name)
				require.Equal(t, "0", ask(t, c, customPlans))
				return nil
			}))
		}
	}
}

const settings = `SELECT concat_ws(' ', current_setting('enable_seqscan'), current_setting('enable_sort'), current_setting('plan_cache_mode'), current_setting('jit'))`

// customPlans counts the plans that were made for a single lookup. It is null if no lookup is prepared.
const customPlans = `SELECT CAST(sum(custom_plans) AS text) FROM pg_prepared_statements WHERE statement ~ '[L]ATERAL'`

func ask(t *testing.T, c sqltable.Conn, query string) (answer string) {
	require.NoError(t, c.Query(context.Background(), query, nil, func(s sqltable.Scanner) error {
		s.Next()
		return s.Scan(&answer)
	}))
	return answer
}
