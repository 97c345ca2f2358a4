package service_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestAReportThatDependsOnTheDatabasesTimeZoneIsRefusedUnlessItHasServed(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	address, err := url.Parse(s.address)
	require.NoError(t, err)
	s.execAll("ALTER DATABASE " + address.Path[1:] + " SET timezone = 'Asia/Tokyo'")
	const query = "SELECT count(*) AS n FROM bills GROUP BY to_timestamp(cents)::date"

	s.planAndStartRefuse("call AcceptDifferences", shopWith(judge("days", query))...)

	meant := judge("days", query)
	meant.AcceptDifferences()
	require.NoError(t, s.start(shopWith(meant)...).stop())

	s.planAndStartRefuse("Asia/Tokyo", shopWith(judge("days", query+" HAVING count(*) > 0"))...)
	s.start(shopWith(judge("days", query))...)
	s.eventually(func() bool {
		return strings.Contains(statustest.Inspect(t, s.address), "bad: Its results can be wrong")
	})
}

func TestANewReportIsRefusedIfMySQLDoesNotKnowItsTimeZone(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	s := newSite(t, "mariadb", 1)
	days := judge("days", "SELECT count(*) AS n FROM bills GROUP BY date(convert_tz(from_days(cents), '+00:00', 'Europe/Nowhere'))")

	plan := s.deployPlan(shopWith(days)...)

	require.False(t, plan.OK())
	require.Contains(t, headings(plan), "refusal report days")
}
