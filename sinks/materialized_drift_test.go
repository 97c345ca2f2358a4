package sinks

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAChangedSettingIsWarnedOfUntilARefill(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, c := range []struct{ db, value, setting, change string }{
		{dbtest.MariaDB(t).NewDatabase(t), "n / 3", "div_precision_increment", "SET GLOBAL div_precision_increment = 2"},
		{dbtest.PostgreSQL(t).NewDatabase(t), "to_timestamp(n) AT TIME ZONE 'IST'", "timezone_abbreviations", "ALTER ROLE ALL SET timezone_abbreviations = 'India'"},
	} {
		text := `sink: sales
source: { record: { n: int64 } }
views: [{ table: numbers, key: { n: d.n } }]
derived: [{ view: counts, materialized: true, sql: "SELECT ` + c.value + ` AS v, count(*) AS c FROM numbers GROUP BY 1" }]
`
		client := waltztest.New(t, 1).Client()
		var s *Sink
		firstPoll := func() string {
			var err error
			s, err = parseUnjudged("sales.yaml", text, c.db)
			require.NoError(t, err)
			var output strings.Builder
			v, err := s.Open(t.Context(), client, applier.Options{Logger: slog.New(slog.NewTextHandler(&output, nil))})
			require.NoError(t, err)
			stop := parallel.Start(t.Context(), func(ctx context.Context) { _ = v.Run(ctx) })
			require.Eventually(t, func() bool { return s.spec.live.seen.Load() != nil }, time.Minute, 5*time.Millisecond)
			stop()
			require.NoError(t, v.Close())
			return output.String()
		}
		require.NotContains(t, firstPoll(), c.setting)
		require.NoError(t, sqldb.Exec(t.Context(), c.db, c.change))
		require.Contains(t, firstPoll(), "views=counts setting="+c.setting)
		require.Contains(t, firstPoll(), c.setting, "a restart repairs nothing")
		_, err := s.Build(t.Context(), client, BuildOptions{Refill: true})
		require.NoError(t, err)
		require.NotContains(t, firstPoll(), c.setting)
	}
}
