package expiry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// oneHorizon has the same record in all partitions.
type oneHorizon struct {
	Horizons
	record *horizon.Record
}

func (o oneHorizon) Horizon(waltz.Partition) *horizon.Record { return o.record }

func TestGuardAnswersForExpiredClaimsAndTimers(t *testing.T) {
	firstAt := time.Unix(1000, 0)
	h := &horizon.Record{Number: 5, First: 3, FirstAt: firstAt, ID: 90, Lanes: map[string]horizon.Lane{"ring": {Claim: 7, ClaimID: 80}}}
	k := &Keeper{Options: Options{Horizons: oneHorizon{record: h}}}
	guard := func(r reaction.Record) *Guard {
		r.Reaction = "ring"
		return k.Guard(t.Context(), 0, "", nil, &r)
	}
	stale := guard(reaction.Record{Claim: &reaction.Claim{Number: 6}})
	require.ErrorIs(t, stale.Check(), ErrExpired)
	require.EqualValues(t, 80, stale.Instead)
	require.NoError(t, guard(reaction.Record{Claim: &reaction.Claim{Number: 8}}).Check())

	for generation, want := range []error{ErrExpired, ErrExpired, ErrExpired, nil} {
		require.Equal(t, want, guard(reaction.Record{Due: &reaction.Due{At: firstAt, Generation: int64(generation)}}).Check())
	}
	require.NoError(t, guard(reaction.Record{Due: &reaction.Due{At: firstAt.Add(time.Minute)}}).Check())
}
