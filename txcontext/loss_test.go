package txcontext_test

import (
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
