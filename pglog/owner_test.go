package pglog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata"
)

func TestAFarInstanceIsTheLastChoiceAndTellsItsDistance(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t).NewDatabase(t) + "&partitions=2"
	_, err := tryDial(t, address+"&owner=first", Options{})
	require.ErrorContains(t, err, "parameter owner: want last")
	const delay = 5 * time.Millisecond
	link := dbtest.NewProxy(t, address)
	link.Set(tcplink.Trouble{Delay: delay})
	far := dial(t, link.URL()+"&owner=last", Options{})

	for _, o := range []Options{{}, {Spare: true}} {
		near := dial(t, address, o)
		awaitThat(t, "the near process owns all partitions", func() bool { return near.owns(0) && near.owns(1) })
		require.NoError(t, near.Close())
		awaitThat(t, "the far instance stands in", func() bool { return far.owns(0) && far.owns(1) })
	}

	far.appendAs(t, 0, 0)
	awaitThat(t, "its entry has the distance", func() bool {
		entries, _ := metadata.ListServerEntries(t.Context(), far.log.metadata)
		return len(entries) == 1 && entries[0].RoundTrip >= 2*delay
	})
}
