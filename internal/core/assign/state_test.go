package assign

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/metadata"
)

// until lets time pass until a contact changes, and returns how many ticks that took.
func until(t *testing.T, c *Contact, answers bool, want metadata.Reach) (ticks int) {
	t.Helper()
	for was := c.Reach(); c.Reach() == was; ticks++ {
		require.Less(t, ticks, 1000)
		if c.Tick(); answers {
			c.Answered()
		}
	}
	require.Equal(t, want, c.Reach())
	return ticks
}

func TestProbationDoublesAndIsForgiven(t *testing.T) {
	c := StorageContact()
	require.Equal(t, metadata.ReachUnsure, c.Reach(), "it was not asked yet")
	c.Answered()
	fails := func() (seconds int) {
		require.Equal(t, 10, until(t, &c, false, metadata.ReachUnsure))
		require.Equal(t, 15, until(t, &c, false, metadata.ReachSilent))
		c.Answered()
		return (until(t, &c, true, metadata.ReachProbation) + until(t, &c, true, metadata.ReachSound)) / TicksPerSecond
	}
	for _, want := range []int{3, 6, 12, 24, 30, 30} {
		require.Equal(t, want, fails())
	}
	for range forgiveTicks {
		c.Tick()
		c.Answered()
	}
	require.Equal(t, 3, fails())
}

func TestNewProcessHasNoProbation(t *testing.T) {
	c := ServerContact()
	require.Equal(t, 15, until(t, &c, false, metadata.ReachSilent))
	c.Ended()
	c.Answered()
	require.Equal(t, metadata.ReachSound, c.Reach())
}

// assessed returns the servers of entries as they are stored.
func assessed(t *testing.T, stored ...string) (living []Server) {
	var entries []metadata.ServerEntry
	for _, text := range stored {
		var e metadata.ServerEntry
		require.NoError(t, json.Unmarshal([]byte(text), &e))
		entries, living = append(entries, e), append(living, Server{Server: e.Server})
	}
	Assess(living, entries, [][]string{{"s1", "s2", "s3"}, {"s3", "s4", "s5"}})
	return living
}

// The entries are frozen: later releases must read them like this.
func TestStoredReports(t *testing.T) {
	living := assessed(t,
		`{"name":"a","address":"a:1","report":{"version":1,"storages":{"s1":"silent","s2":"silent","s3":"sound","s4":"probation","s5":"probation"},"servers":{"b":"silent"},"problem":"why"}}`,
		`{"name":"b","address":"b:1","report":{"version":1,"storages":{"s1":"unsure","s2":"unsure","s3":"sound","s4":"sound","s5":"sound"},"servers":{"c":"probation"}}}`,
		`{"name":"c","address":"c:1"}`,
		`{"name":"d","address":"d:1","report":{"version":2,"storages":{"s1":"silent","s2":"silent"}}}`)
	var states [][]State
	for _, s := range living {
		states = append(states, []State{s.State(0), s.State(1)})
	}
	require.Equal(t, [][]State{{CutOff, Probation}, {Unreachable, Unreachable}, {Able, Able}, {Able, Able}}, states)
	require.Equal(t, Unsure, living[1].Storage[0])
}

// A server of a release without reports takes itself for the controller if it is the first, and
// never otherwise. There must be exactly one controller all the same.
func TestControllerAmongOlderServers(t *testing.T) {
	const (
		oldA    = `{"name":"a","address":"a:1"}`
		newA    = `{"name":"a","address":"a:1","report":{"version":1}}`
		oldB    = `{"name":"b","address":"b:1"}`
		blamesA = `{"name":"c","address":"c:1","report":{"version":1,"servers":{"a":"silent"}}}`
	)
	for want, stored := range map[string][]string{"a": {oldA, oldB, blamesA}, "c": {newA, oldB, blamesA}} {
		living := assessed(t, stored...)
		for _, s := range living {
			require.Equal(t, s.Name == want, Controls(s.Server, living), s.Name)
		}
	}
}

// A partition leaves a server that is cut off from its storages, also against the operator's wish,
// and without a hand-over. The server keeps the other one.
func TestCutOffFromSomePartitions(t *testing.T) {
	a, _ := Next(metadata.Assignment{}, 2, servers("a"))
	a.Partitions[0].Prefer = "a"
	a, _ = Next(a, 2, assessed(t,
		`{"name":"a","address":"a:1","report":{"version":1,"storages":{"s1":"silent","s2":"silent"}}}`,
		`{"name":"b","address":"b:1","report":{"version":1}}`))
	require.Equal(t, []metadata.Owner{{Server: "b", Generation: 2, Prefer: "a"}, {Server: "a", Generation: 1}}, a.Partitions)
}
