package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/process/zookeeper"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// BenchmarkFrozenMachine freezes ZooKeeper's leader together with a server and a storage, as if they
// shared a machine. It reports medians:
//
//	election-ms  until ZooKeeper has another leader
//	beyond-ms    by how much the longest append is longer than that
func BenchmarkFrozenMachine(b *testing.B) {
	ensemble := dbtest.ZooKeepers(b)
	var hosts []string
	for _, member := range ensemble {
		hosts = append(hosts, member.Addr())
	}
	s := planServers(b, localcluster.Options{Partitions: 3, Ensemble: strings.Join(hosts, ",")}).up()
	load := s.load(1, 512)
	leader := func(without int) (found int) {
		eventually(b, "ZooKeeper has a leader", func() bool {
			found = slices.IndexFunc(hosts, func(host string) bool {
				return slices.Index(hosts, host) != without && zookeeper.Leads(b.Context(), host)
			})
			return found >= 0
		})
		return found
	}
	times := map[string][]time.Duration{}
	for b.Loop() {
		i := leader(-1)
		eventually(b, "the server has a partition, and all is well", func() bool {
			status, _, _ := output(b, s.Servers[i].Program, "cluster", "status", "--zk", strings.Join(hosts, ","), "--output", "json")
			return strings.Contains(status, `"server":"`+s.Servers[i].Name+`","open":true`)
		})
		load.goesOn(100)
		load.longest()
		machine, began := []*localcluster.Process{s.Servers[i], s.Storages[i]}, time.Now()
		require.NoError(b, ensemble[i].Pause())
		for _, p := range machine {
			require.NoError(b, p.Signal(process.Pause))
		}
		leader(i)
		election := time.Since(began)
		load.goesOn(100)
		times["election-ms"], times["beyond-ms"] = append(times["election-ms"], election), append(times["beyond-ms"], load.longest()-election)
		for _, p := range machine {
			require.NoError(b, p.Signal(process.Resume))
		}
		require.NoError(b, ensemble[i].Kill()) // or it would believe for a while that it leads
		require.NoError(b, ensemble[i].Start())
	}
	for name, all := range times {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2].Seconds()*1000, name)
	}
}
