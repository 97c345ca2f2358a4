package sinks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// MySQL sorts JSON values with their rows, and its default buffer has 256 kB.
func TestReportsSortAndEmbedLargeJSON(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	t.Parallel()
	s := startJudged(t, servers.MariaDB(t).NewDatabase(t), docsWith(
		"latest: SELECT name, doc FROM (SELECT name, doc, row_number() OVER (PARTITION BY name ORDER BY id DESC) r FROM docs) x WHERE r = 1",
		"newest: SELECT id, doc FROM docs ORDER BY name, id DESC LIMIT 3",
		"nested: SELECT name, json_object('all', json_arrayagg(doc), 'by_id', json_objectagg(id, doc)) AS doc FROM docs GROUP BY name",
	), 1)
	doc := func(id, size int, end string) []stockRow {
		return []stockRow{{"id": id, "name": "a", "doc": stockRow{"text": strings.Repeat("x", size) + end}}}
	}

	s.write(doc(1, 300_000, "a"))
	s.write(doc(2, 1_000_000, "a"))
	s.write(doc(2, 1_000_000, "b"))

	s.allVerified()
	rows, err := s.sink.Rows(t.Context(), "newest")
	require.NoError(t, err)
	require.Len(t, rows.Rows, 2)
}
