package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// replicas is an operator with one partition. The replicas have one byte for each transaction.
type replicas struct {
	Operator
	status Status
	logs   map[string]string
}

func (r *replicas) Status(context.Context, []txn.Partition) (Status, error) { return r.status, nil }

func (r *replicas) Checksum(_ context.Context, _ txn.Partition, storage string, first, last txn.ID) (Checksum, error) {
	if int(last) >= len(r.logs[storage]) {
		return Checksum{}, errors.New("damaged")
	}
	part := r.logs[storage][first : last+1]
	return Checksum{Bytes: int64(len(part)) * (stepBytes / 100), Sum: part}, nil // a step has 100 transactions
}

func newReplicas(logs map[string]string) *replicas {
	r := &replicas{logs: logs, status: Status{Replicas: len(logs)}}
	p := PartitionState{Opened: 7, Leader: &Leader{Open: true, HighWaterMark: 2999}}
	for name := range logs {
		r.status.Storages = append(r.status.Storages, StorageStatus{Storage: metadata.Storage{Name: name, Address: name + ":1"}})
		p.Target = append(p.Target, name)
		p.Replicas = append(p.Replicas, Replica{Storage: name, Known: true, Installed: 7, Last: 2999, Committed: 2000})
	}
	r.status.States = []PartitionState{p}
	return r
}

func verify(t *testing.T, r *replicas) (v Verified, findings string) {
	v, err := Verify(t.Context(), r, nil, "--zk z", func(txn.Partition, txn.ID, txn.ID) {})
	require.NoError(t, err)
	var lines []string
	for _, f := range v.Findings {
		lines = append(lines, f.String())
	}
	slices.Sort(lines)
	return v, strings.Join(lines, "\n")
}

// Verify names the replica and the first transaction that differ, and what to do.
func TestVerifyFindsTheReplicaThatDiffers(t *testing.T) {
	whole := strings.Repeat("abc", 1000)
	v, found := verify(t, newReplicas(map[string]string{"s1": whole, "s2": whole, "s3": whole}))
	require.Empty(t, found)
	require.Equal(t, VerifiedPartition{Transactions: 3000, Bytes: 3000 * (stepBytes / 100), Storages: []string{"s1", "s2", "s3"}}, v.Partitions[0])

	for _, at := range []int{0, 999, 1000, 1234, 2999} {
		other := whole[:at] + "x" + whole[at+1:]
		v, found = verify(t, newReplicas(map[string]string{"s1": whole, "s2": other, "s3": whole}))
		require.Equal(t, fmt.Sprintf("partition 0, storage s2: transaction %d has other bytes than on s1 and s3: keep a copy of its disk, and fill it again: waltz storage reset --storage s2:1 --partition 0", at), found)
		require.Equal(t, []string{"s1", "s3"}, v.Partitions[0].Storages)
		require.EqualValues(t, 3000, v.Partitions[0].Transactions, "the others are compared to the end")

		_, found = verify(t, newReplicas(map[string]string{"s1": whole, "s2": other}))
		require.Contains(t, found, fmt.Sprintf("storage s1: transaction %d has other bytes", at))
		require.Contains(t, found, "no majority agrees")
		require.NotContains(t, found, "reset")
	}
	v, found = verify(t, newReplicas(map[string]string{"s1": whole, "s2": whole[:1500], "s3": whole}))
	require.Regexp(t, "^partition 0, storage s2: damaged; .* verify again$", found)
	require.Equal(t, []string{"s1", "s3"}, v.Partitions[0].Storages)
}

// A replica may have records that were never committed, until it installs the session.
func TestVerifyComparesOnlyWhatIsCommitted(t *testing.T) {
	whole := strings.Repeat("abc", 1000)
	r := newReplicas(map[string]string{"s1": whole, "s2": whole, "s3": whole[:2500] + strings.Repeat("x", 500)})
	for i, one := range r.status.States[0].Replicas {
		if one.Storage == "s3" {
			r.status.States[0].Replicas[i].Installed = 6
		}
	}
	synctest.Test(t, func(t *testing.T) {
		v, found := verify(t, r)
		require.Regexp(t, "^partition 0, storage s3: it lacks 999 committed transactions, so it was compared only in part[^\n]*$", found)
		require.Equal(t, []string{"s1", "s2"}, v.Partitions[0].Storages)
	})
}

func TestFindings(t *testing.T) {
	server := func(name, problem string) ServerStatus {
		return ServerStatus{Server: metadata.Server{Name: name}, Problem: problem}
	}
	on := func(name string) *Leader { return &Leader{Server: name, Open: true} }
	for _, test := range []struct {
		partition PartitionState
		finding   string
	}{
		{PartitionState{Leader: on("a"), Owner: "a"}, ""},
		{PartitionState{Leader: on("a"), Owner: "a", Prefer: "a"}, ""},
		{PartitionState{Leader: on("a"), Owner: "b"}, "partition 0: it is moving to server b"},
		{PartitionState{Owner: "a"}, "partition 0: it is moving to server a"},
		{PartitionState{Owner: "dead"}, ""}, // the server has the finding
		{PartitionState{Owner: "gone"}, "partition 0: its server gone is not running"},
		{PartitionState{Leader: on("a"), Owner: "a", Prefer: "gone"}, "waltz cluster prefer --zk z --partition 0 --undo"},
	} {
		s := Status{Servers: []ServerStatus{server("a", ""), server("b", ""), server("dead", "no answer")}, States: []PartitionState{test.partition}}
		all := s.Findings("--zk z")
		dead := "server dead: no answer; look at its process and the network"
		if test.partition.Owner == "dead" {
			dead = "server dead: no answer; no other server has taken 1 partition from it. Look at its process and the network, and stop it if it runs"
		}
		require.Equal(t, dead, all[0].String())
		if test.finding == "" {
			require.Len(t, all, 1)
			continue
		}
		require.Len(t, all, 2)
		require.Contains(t, all[1].String(), test.finding)
	}
	full := Status{Storages: []StorageStatus{{Storage: metadata.Storage{Name: "s1"}, Problem: diskFull}, {Storage: metadata.Storage{Name: "s2"}, Problem: "storage s2 at b:1: refused"}}}
	require.Equal(t, "storage s1: "+diskFull, full.Findings("")[0].String())
	require.Equal(t, "storage s2 at b:1: refused", full.Findings("")[1].String())
}
