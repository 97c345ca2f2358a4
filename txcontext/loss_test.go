package txcontext_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func TestARunDecidesAgainAfterALoss(t *testing.T) {
	for _, refusal := range []error{waltz.ErrDiverged, &waltz.LockConflictError{TransactionID: 99}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.answer = func(waltz.ID, error) error {
				w.answer = nil
				return refusal
			}
			res, err := w.runner(t, txcontext.Options{}).Run(t.Context(), deposit(2, 1))
			require.NoError(t, err)
			require.Equal(t, 2, res.Attempts)
		})
	}
}

func TestALostMarkWithoutAStampIsNotSentAgain(t *testing.T) {
	w := newWorld()
	w.commit(t, move{1: 100})
	w.suspend()
	w.answer = func(waltz.ID, error) error {
		w.answer = nil
		return waltz.ErrDiverged
	}
	_, err := w.runner(t, txcontext.Options{AttemptsMax: 2}).Run(t.Context(), deposit(2, 1))
	require.ErrorIs(t, err, waltz.ErrDiverged)
}

// stamped is a view that has a stamp even while it is empty, as after a reset by hand.
type stamped struct{ *world }

func (v stamped) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, snapshot, txcontext.State) error) error {
	return v.world.Snapshot(ctx, p, key, func(ctx context.Context, s snapshot, at txcontext.State) error {
		at.Stamp = 7
		return read(ctx, s, at)
	})
}

func TestOnlyAMarkHasAStamp(t *testing.T) {
	w := newWorld()
	r, err := txcontext.NewRunner(w, stamped{w}, txcontext.Options{})
	require.NoError(t, err)
	defer r.Close()
	for id, want := range []waltz.Stamp{0, 7} {
		_, err := r.Run(t.Context(), deposit(2, 1))
		require.NoError(t, err)
		require.Equal(t, want, w.mu.log[id].Stamp)
	}
}
