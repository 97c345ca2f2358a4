package admin

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
)

// The status shows a full disk at the storage and at each of its replicas. The replicas
// fall behind, but they have lost nothing and can still vote.
func TestFullDiskIsDegraded(t *testing.T) {
	m, full := three(), sound
	m.Target = []string{"s1", "s2", "s3"}
	full.disk.Full = true
	require.Equal(t, diskFull, full.problem())
	s := new(Cluster).describe(0, m, nil, map[string]answer{"s1": sound, "s2": full, "s3": sound})
	require.Equal(t, Degraded, s.Health)
	require.Equal(t, diskFull, s.Replicas[1].Problem)
	require.Empty(t, s.Replicas[0].Problem)
	s = new(Cluster).describe(0, m, nil, map[string]answer{"s1": sound, "s2": full, "s3": full})
	require.Equal(t, Degraded, s.Health, "a server that can't append says so, and that counts")
	s = new(Cluster).describe(0, m, nil, map[string]answer{"s1": sound, "s2": sound, "s3": sound})
	require.Equal(t, OK, s.Health)
}

// Incarnations have 64 random bits. Many JSON readers would round such a number.
func TestIncarnationsAreText(t *testing.T) {
	odd := with(sound, func(r *storageclient.ReplicaReport) { r.Promise.Replica.Incarnation = math.MaxUint64 })
	text, err := json.Marshal(inspect(three(), "s1", txn.Partition(0), odd))
	require.NoError(t, err)
	require.Contains(t, string(text), `"incarnation":"18446744073709551615"`)
}

// The status names a command that ends the problem, with all its arguments. It does not
// advise a reset while that could lose the only copy of a record.
func TestRemedies(t *testing.T) {
	m := three()
	m.Target = []string{"s1", "s2", "s3"}
	closed := with(sound, func(r *storageclient.ReplicaReport) { r.Closed = new(storagewire.Damage) })
	closed.address = "s1:1"
	var leader *Leader
	problem := func(c *Cluster, s1, s2, s3 answer) string {
		return c.describe(0, m, leader, map[string]answer{"s1": s1, "s2": s2, "s3": s3}).Replicas[0].Problem
	}
	c := new(Cluster)
	require.Equal(t, "its journal is damaged, so it can't take part: waltz storage reset --storage s1:1 --partition 0 --keep", problem(c, closed, sound, sound))
	for _, others := range [][2]answer{{sound, silent}, {silent, nobody}, {closed, closed}} {
		require.NotContains(t, problem(c, closed, others[0], others[1]), "waltz storage reset")
	}

	off := with(sound, func(r *storageclient.ReplicaReport) { r.Service = storageclient.OutOfService })
	off.address = "s1:1"
	require.Equal(t, "it is out of service: waltz storage availability on --storage s1:1 --partition 0", problem(c, off, sound, sound))

	given := sound
	given.address = "s1:1"
	leader = &Leader{Open: true, Unfit: map[string]error{"s1": fmt.Errorf("%w; reset it", session.ErrGivenUp)}}
	require.Regexp(t, "; reset it: waltz storage reset --storage s1:1 --partition 0$", problem(c, given, sound, sound))
}
