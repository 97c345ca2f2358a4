package sinks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

func TestPromoteRefusesOtherRules(t *testing.T) {
	r := newReport(t, "sqlite://"+t.TempDir()+"/view.db")
	r.build(r.sink(1, plainSum))
	r.build(r.sink(2, tenfold))
	require.ErrorContains(t, r.sink(2, "add: { amount: d.n * 100 }").Promote(t.Context()), "SINK050")
	require.Equal(t, "north 5", r.ask("SELECT * FROM sales"))
}

func TestPromoteRefusesMissingTransactions(t *testing.T) {
	onAnyReport(t, func(r report) {
		log := given(`{"shop":"north","n":1}`, `{"shop":"north"}`, `{"shop":"north","n":100}`, `{"shop":"north"}`)
		build := func(version int, effects, policy string, log []waltz.Committed) *Sink {
			s := r.sink(version, effects)
			s.spec.file.Errors.Data.Value, s.spec.file.Errors.Loss.Value = policy, policy == "skip"
			_, err := runAll(r.T, s, [][]waltz.Committed{log}, applier.Options{})
			require.NoError(r, err)
			return s
		}
		const picky = "add: { amount: 'd.n + 0 * (1 / (100 - d.n))' }" // it fails for 100
		build(1, plainSum, "dead_letter", log[0][:3])
		require.NoError(r, build(2, plainSum, "dead_letter", log[0]).Promote(r.Context()), "readers have seen neither of its dead letters")

		dead, skipped := build(3, picky, "dead_letter", log[0]), build(4, picky, "skip", log[0])
		err := dead.Promote(r.Context())
		require.ErrorIs(r, err, ErrIncomplete)
		require.ErrorContains(r, err, "(1, from transaction 2 on)")
		require.ErrorIs(r, skipped.Promote(r.Context()), ErrIncomplete)
		require.Equal(r, "north 101", r.ask("SELECT * FROM sales"))

		require.NoError(r, skipped.PromoteIncomplete(r.Context()))
		require.Equal(r, "north 1", r.ask("SELECT * FROM sales"))
		_, err = skipped.Back(r.Context())
		require.NoError(r, err)

		letters, err := sqldb.OpenLetters(r.Context(), r.db)
		require.NoError(r, err)
		defer func() { require.NoError(r, letters.Close()) }()
		rows, err := letters.Rows(r.Context(), "sales")
		require.NoError(r, err)
		_, err = letters.Discard(r.Context(), rows[2].Ref, 2, "a mistake", "test")
		require.NoError(r, err)
		require.NoError(r, dead.Promote(r.Context()), "somebody has decided to do without it")
	})
}

func TestVersionsShowAStoppedPartition(t *testing.T) {
	onAnyReport(t, func(r report) {
		s, log := r.sink(1, plainSum), given(`{"shop":"north","n":1}`, `{"shop":"north"}`)
		partition := func() Partition {
			versions, err := s.Versions(r.Context())
			require.NoError(r, err)
			return versions[0].Partitions[0]
		}
		_, err := runAll(r.T, s, log, applier.Options{})
		require.Error(r, err)
		require.Equal(r, Partition{Stopped: true, ErrorCode: "SINK_DATA"}, partition())

		s.spec.file.Errors.Data.Value = "dead_letter"
		_, err = runAll(r.T, s, log, applier.Options{})
		require.NoError(r, err)
		require.Equal(r, Partition{HighWaterMark: 1, Dead: 1}, partition())
	})
}
