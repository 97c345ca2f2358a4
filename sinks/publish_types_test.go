package sinks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestReadersViewsOutlastAWiderType(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	admin := newReport(t, servers.PostgreSQL(t).NewDatabase(t))
	owner, r := admin.owner()
	reader, asReader := admin.user("")
	publish := func(columns string) {
		r.build(r.sink(1, plainSum, "v: SELECT "+columns+" FROM sales", "w: SELECT * FROM v"))
	}
	publish("shop::varchar(5), amount::int")
	admin.exec("CREATE SCHEMA bi AUTHORIZATION "+owner, "GRANT USAGE ON SCHEMA bi TO PUBLIC",
		"CREATE VIEW theirs AS SELECT * FROM w", "CREATE MATERIALIZED VIEW copied AS SELECT amount FROM v")
	r.exec("CREATE VIEW bi.v AS SELECT * FROM public.v", `CREATE VIEW "Both" AS SELECT a.shop, b.amount FROM bi.v a JOIN v b USING (shop)`,
		`GRANT SELECT ON bi.v, "Both" TO `+reader, "GRANT SELECT ON v TO "+reader)
	admin.exec("CREATE VIEW lent AS SELECT amount FROM v", "ALTER VIEW lent OWNER TO "+reader)

	publish("shop::varchar(9), (amount + 1)::int AS amount")
	require.Equal(t, "north 6", admin.ask("SELECT * FROM theirs"))
	publish("shop || '-east' AS shop, amount::numeric + 2 AS amount") // the adapters get adapters
	require.Equal(t, "north-east 7 north-east 7", asReader.ask(`SELECT * FROM bi.v, "Both"`))
	require.Contains(t, admin.ask("SELECT * FROM theirs"), "create your view on w again", "no value is cut")
	admin.exec("REFRESH MATERIALIZED VIEW copied")
	require.Equal(t, "7 7", admin.ask("SELECT theirs.amount, copied.amount FROM theirs, copied"))

	versions, err := r.sink(1, plainSum).Versions(t.Context())
	require.NoError(t, err)
	require.Len(t, versions[0].Warnings, 3, "theirs, copied and lent")

	require.Equal(t, "7", asReader.ask("SELECT * FROM lent"))
	r.exec("REVOKE SELECT ON v FROM " + reader)
	require.Contains(t, asReader.ask("SELECT * FROM lent"), "may no longer read")
	require.Contains(t, admin.ask("SELECT * FROM lent"), "may no longer read", "nor can it pass the rows on")
	admin.exec("DROP VIEW lent", "REFRESH MATERIALIZED VIEW copied")

	admin.exec("DROP VIEW theirs", "DROP MATERIALIZED VIEW copied")
	publish("shop::varchar(5), amount::int")
	require.Equal(t, "Both, sales, v, w", r.views())
}
