package sinks

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestTargetsEvaluateBoundsLikeTheSource(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	const zeros = "-0000-1000-8000-00000000000"
	cases := []struct{ typ, by, bound, values string }{
		{"int8", "RANGE", "FROM (-5) TO (9007199254740993)", "-6, -5, 9007199254740992, 9007199254740993"},
		{"date", "RANGE", "FROM ('0001-01-02') TO ('2026-02-01')", "'0001-01-01', '0001-01-02', '2026-01-31', '2026-02-01'"},
		{
			"timestamptz", "RANGE", "FROM ('2026-01-01 0:00+02') TO ('2026-01-01 0:00:00.5Z')",
			"'2025-12-31 21:59:59.999999Z', '2025-12-31 22:00Z', '2026-01-01 0:00Z', '2026-01-01 0:00:00.5Z'",
		},
		{"numeric", "RANGE", "FROM (-2.5) TO (10.00000000000000000002)", "-10, -2.50, -1, 9, 10.00000000000000000001, 10.00000000000000000002, 100"},
		{"numeric(5,0)", "RANGE", "FROM (9) TO (100)", "8, 9, 10, 100, 900"},
		{"date", "RANGE", "FROM ('-infinity') TO ('2026-02-01')", "'2026-01-31', '2026-02-01'"},
		{"uuid", "RANGE", "FROM (MINVALUE) TO ('A0000000" + zeros + "1')", "'90000000" + zeros + "2', 'b0000000" + zeros + "0'"},
		{"text", "LIST", "IN ('a', 'it''s? $1', 'NULL', '')", "'a', 'A', 'a ', 'ä', 'it''s? $1', 'NULL', '', ' '"},
		{"char(3)", "LIST", "IN ('a')", "'a', 'A'"},
		{"bool", "LIST", "IN (true)", "true, false"},
		{"level", "LIST", "IN ('low')", "'low', 'high'"},
	}
	setup := "CREATE TYPE level AS ENUM ('low', 'high');"
	var views, truncate, drop string
	for i, c := range cases {
		setup += fmt.Sprintf(`CREATE TABLE t%[1]d (n serial, k %[2]s, PRIMARY KEY (n, k)) PARTITION BY %[3]s (k);
			CREATE TABLE inside%[1]d PARTITION OF t%[1]d FOR VALUES %[4]s; CREATE TABLE outside%[1]d PARTITION OF t%[1]d DEFAULT;
			INSERT INTO t%[1]d (k) SELECT unnest(ARRAY[%[5]s]::%[2]s[]);`, i, c.typ, c.by, c.bound, c.values)
		views += fmt.Sprintf("\n  - { view: v%d, sql: SELECT n FROM t%[1]d }", i)
		truncate += fmt.Sprintf("TRUNCATE outside%d;", i)
		drop += fmt.Sprintf("DROP TABLE inside%d;", i)
	}
	onDatabases(t, func(t *testing.T, db string) {
		a := newWatched(t, db, views, setup)
		a.start()
		for _, statements := range []string{truncate, drop} {
			a.commit(statements)
			for i, c := range cases {
				want := a.source.column(fmt.Sprintf("SELECT n FROM t%d", i))
				require.ElementsMatch(t, want, a.target.column(fmt.Sprintf("SELECT n FROM v%d", i)), c.typ)
			}
		}
		versions, err := a.sink.Versions(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, versions[len(versions)-1].Version, "a table was copied")
	})
}
