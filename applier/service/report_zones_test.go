package service_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestAReportThatDependsOnTheDatabasesTimeZoneGetsAWarning(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	address, err := url.Parse(s.address)
	require.NoError(t, err)
	s.execAll("ALTER DATABASE " + address.Path[1:] + " SET timezone = 'Asia/Tokyo'")
	days := judge("days", "SELECT count(*) AS n FROM bills GROUP BY to_timestamp(cents)::date")

	plan := s.deployPlan(shopWith(days)...)

	require.True(t, plan.OK())
	require.Contains(t, headings(plan), "warning report days")
	require.NoError(t, s.start(shopWith(days)...).stop())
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
