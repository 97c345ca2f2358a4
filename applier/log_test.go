package applier_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// A view stores the stamp of its feed, and later compares it with that of Stamp.
func TestStampIsThatOfTheFeed(t *testing.T) {
	client := waltztest.New(t, 1).Client()
	id, err := client.Append(t.Context(), 0, waltz.Transaction{})
	require.NoError(t, err)
	log := applier.FromClient(client)
	feed, err := log.Subscribe(t.Context(), waltz.SubscribeOptions{})
	require.NoError(t, err)
	defer feed.Close()
	b, err := feed.Next(t.Context(), 0)
	require.NoError(t, err)

	stamp, err := log.Stamp(t.Context(), 0, id)
	require.NoError(t, err)
	require.NotZero(t, stamp)
	require.Equal(t, b.Stamp, stamp)
}
