package sinks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// planBuild also checks that the plan leaves the database as it is.
func (r report) planBuild(log *waltztest.Log, s *Sink, o BuildOptions) (BuildPlan, error) {
	r.Helper()
	state := func() string {
		return r.ask("SELECT version, fingerprint, shown_at FROM waltz_sinks ORDER BY 1") + r.ask("SELECT sum(high_water_mark) FROM waltz_high_water_marks")
	}
	connect := func() (*waltz.Client, error) {
		return waltz.Dial(r.Context(), waltztest.Address, waltz.Options{Schemes: []waltz.Scheme{log.Scheme()}})
	}
	before := state()
	plan, err := s.PlanBuild(r.Context(), connect, o)
	require.Equal(r, before, state())
	return plan, err
}

// planAndReplace compares a plan with the replacement that follows it.
func (r report) planAndReplace(log *waltztest.Log, s *Sink) BuildPlan {
	r.Helper()
	plan, err := r.planBuild(log, s, BuildOptions{Replace: true})
	require.NoError(r, err)
	built, err := s.Build(r.Context(), log.Client(), BuildOptions{Replace: true})
	require.NoError(r, err)
	require.Equal(r, built.Version, plan.Version)
	require.Equal(r, !built.Kept, plan.NeedsRebuild)
	return plan
}

func (r report) refusedByBoth(log *waltztest.Log, s *Sink, o BuildOptions, want string) {
	r.Helper()
	_, err := r.planBuild(log, s, o)
	require.ErrorContains(r, err, want, "the plan")
	_, err = s.Build(r.Context(), log.Client(), o)
	require.ErrorContains(r, err, want, "the build")
}

func TestAPlanSaysWhatTheBuildDoes(t *testing.T) {
	testrun.Long(t)
	onReports(t, func(r report) {
		log := waltztest.New(r.T, 1)
		sell(log, `{"shop":"north","n":5}`)
		require.Equal(r, []string{"sales"}, r.planAndReplace(log, r.sink(1, plainSum)).CreatedViews)
		require.Equal(r, "notice nothing", r.planAndReplace(log, r.sink(1, plainSum)).Readers)
		require.Equal(r, []string{"summed"}, r.planAndReplace(log, r.sink(1, plainSum, summed)).CreatedViews)

		replace := BuildOptions{Replace: true}
		r.refusedByBoth(log, r.sink(1, tenfold), BuildOptions{}, "SINK050")
		r.refusedByBoth(log, r.sink(1, renamed, summed), replace, "refuses the SQL view summed")
		r.refusedByBoth(waltztest.New(r.T, 1), r.sink(1, tenfold), replace, "was made from log")
		late := r.sink(1, tenfold)
		late.spec.start.id = latest
		r.refusedByBoth(log, late, replace, "starts at transaction 1")
		r.exec("CREATE VIEW tile AS SELECT count(*) AS n FROM summed")
		r.refusedByBoth(log, r.sink(1, plainSum), replace, "tile")
		r.exec("DROP VIEW tile")
		r.exec("CREATE VIEW chart AS SELECT s.shop, amount FROM sales AS s")
		r.refusedByBoth(log, r.sink(1, renamed), replace, "chart")

		plan := r.planAndReplace(log, r.sink(1, widened))
		require.Equal(r, []int{1, 10001}, plan.DroppedVersions)
		require.Equal(r, []string{"sales"}, plan.ReplacedViews)
		require.Equal(r, []string{"summed"}, plan.DroppedViews)
		require.Equal(r, "waltz sink promote --back", r.planAndReplace(log, r.sink(2, widened)).WayBack)
	})
}
