package service_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/poll"
)

func TestThePlanOfASecondStepCountsOnlyLivingReleases(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(onFunded)
	old.put(funded{"a", 1})
	declaring := s.start(bank...)
	declaring.put(funded{"a", 1})
	poll.Eventually(t, func() bool { return len(s.sql(`SELECT instance FROM waltz_heartbeats`)) == 2 }, waitMax, 10*time.Millisecond)
	require.Contains(t, s.planText(bank...), "first use", "the old release still runs")

	require.NoError(t, old.stop())
	plan := s.planText(bank...)
	require.Contains(t, plan, "old instances: continue")
	require.NotContains(t, plan, "first use")

	require.NoError(t, declaring.stop())
	require.Contains(t, s.planText(bank...), "first use", "either release may be started again")
}
