package pgsource

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAStrayIsBehindIfItStandsStill(t *testing.T) {
	hosts := []host{
		{name: "primary", answer: answer{Started: "1", Exists: true, Confirmed: 30}},
		{name: "standby", answer: answer{Started: "2", Exists: true, Confirmed: 10, Standby: true}},
	}
	first := straysOf(hosts, nil)
	require.False(t, first[0].Behind)
	require.True(t, straysOf(hosts, first)[0].Behind)
	hosts[1].Confirmed = 20
	require.False(t, straysOf(hosts, first)[0].Behind, "a failover manager moves it")

	hosts[0].answer = answer{}
	hosts[1].Synced = true
	require.Equal(t, []Stray{{Host: "primary", Unknown: true}}, straysOf(hosts, first))
}
