package waltz_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestABatchNamesWhatItHasCommitted(t *testing.T) {
	log := waltztest.New(t, 2)
	log.Append(1, waltz.Transaction{Key: "taken"})
	ids, err := log.Client().AppendBatch(t.Context(), 1, []waltz.Transaction{{Key: "a"}, {Key: "taken"}, {Key: "b"}, {Key: "a"}})
	require.Equal(t, []waltz.ID{1, waltz.None, 2, waltz.None}, ids)
	var conflict *waltz.LockConflictError
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, waltz.ID(0), conflict.TransactionID, "the first refusal")
}

func TestABatchIsNeverSentAgain(t *testing.T) {
	log := waltztest.New(t, 1)
	c := log.Client()
	log.FailNextAppend(waltztest.ErrRequestLost)
	ids, err := c.AppendBatch(t.Context(), 0, make([]waltz.Transaction, 2))
	require.Error(t, err)
	require.Equal(t, []waltz.ID{waltz.None, waltz.None}, ids)
	require.Empty(t, log.All(0))
}

func TestABatchSendsWhatFitsIntoAMessage(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	large := waltz.Transaction{Data: bytes.Repeat([]byte("x"), int(c.Limits().DataBytesMax))}
	ids, err := c.AppendBatch(t.Context(), 0, []waltz.Transaction{large, large, large, large, large})
	require.NoError(t, err)
	require.Equal(t, []waltz.ID{0, 1, 2}, ids)

	large.Data = append(large.Data, 'x')
	ids, err = c.AppendBatch(t.Context(), 0, []waltz.Transaction{{}, large})
	require.ErrorIs(t, err, waltz.ErrTooLarge)
	require.Empty(t, ids)
}
