package sinks

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// MariaDB gives such a date the default 0000-00-00. It then refuses to create, copy or index the step.
func TestViewsGroupByDatesThatAreNeverNull(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	const file = `
sink: calendar
source: { record: { id: int64, day: date, at: timestamp } }
views: [{ table: sale, key: { id: d.id }, set: { day: d.day, at: d.at } }]
derived:
  - { view: by_day, materialized: true, indexes: [[n]], sql: "SELECT a.day, count(b.id) AS n FROM sale a LEFT JOIN sale b ON b.id = a.id + 1 GROUP BY a.day" }
`
	const added = `  - { view: by_time, materialized: true, sql: "SELECT a.day, a.at, max(b.id) AS n FROM sale a LEFT JOIN sale b ON b.id = a.id + 2 GROUP BY a.day, a.at" }
  - { view: days, materialized: true, sql: "SELECT day FROM sale UNION SELECT day FROM by_day" }
`
	sale := func(id, day int) waltz.Transaction {
		date := fmt.Sprintf("2026-03-%02d", day)
		return jsonTransaction(stockRow{"id": id, "day": date, "at": date + "T12:00:00Z"})
	}

	address, err := url.Parse(servers.MariaDB(t).NewDatabase(t))
	require.NoError(t, err)
	address.RawQuery = strings.TrimPrefix(address.RawQuery+"&sql_mode=TRADITIONAL", "&") // it implies the modes that are the default

	s := startJudged(t, address.String(), file, 1)
	s.apply([]waltz.Transaction{sale(1, 1), sale(2, 1), sale(3, 2)})
	s.edit(file+added, func() {})
	s.apply([]waltz.Transaction{sale(2, 3), sale(4, 3)})

	require.Equal(t, "1, 1, 1", s.ask("SELECT n FROM by_day"))
	s.allVerified()
}

// MySQL 8.4 refuses JSON_TABLE over a bare column of a view.
func TestAStoredListIsExpandedWithJSONTable(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnMySQLInCI)
	r := newReport(t, servers.MariaDB(t).NewDatabase(t))
	const elements = "JSON_TABLE(s.items, '$[*]' COLUMNS (n int PATH '$.n')) j"
	const file = `
sink: lists
source: { record: { id: int64, items: json } }
views: [{ table: sale, key: { id: d.id }, set: { items: d.items } }]
derived:
  - { view: pieces, materialized: true, sql: "SELECT sum(j.n) AS n FROM sale s, ` + elements + `" }
  - { view: late, materialized: true, sql: "SELECT id, items FROM sale WHERE id > 1" }
  - { view: late_lines, materialized: true, sql: "SELECT s.id, j.n FROM late s LEFT JOIN ` + elements + ` ON true" }
  - { view: plain_lines, sql: "SELECT j.n FROM sale s, JSON_TABLE(coalesce(s.items), '$[*]' COLUMNS (n int PATH '$.n')) j" }
`
	s, err := Parse("lists.yaml", []byte(file), Options{DB: r.db})
	require.NoError(t, err)
	log := waltztest.New(t, 1)
	require.NoError(t, s.Check(t.Context(), 1))

	sell(log, `{"id":1,"items":[{"n":2},{"n":3}]}`)
	sell(log, `{"id":2,"items":[{"n":10}]}`)
	catchUp(t, s, log.Client())
	sell(log, `{"id":2,"items":[{"n":20},{"n":40}]}`)
	catchUp(t, s, log.Client())

	require.Equal(t, "65", r.ask("SELECT n FROM pieces"))
	require.Equal(t, "2 20, 2 40", r.ask("SELECT * FROM late_lines ORDER BY n"))
	require.Equal(t, "65", r.ask("SELECT sum(n) FROM plain_lines"))
	require.Empty(t, findings(t, s, log.Client(), replayBytesMax))
}
