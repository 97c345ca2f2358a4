package torture

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/admin"
)

func options() Options {
	return Options{Partitions: 1, Servers: 2, Storages: 3, Clients: 1, InFlight: 1, Locks: 1, Hits: 1, Transactions: 1, Seed: 7, Faults: Faults(), Retention: "1MiB"}
}

// The same seed makes the same faults in the same order, and every fault once before one comes again.
func TestSeedDecidesTheFaults(t *testing.T) {
	plan := func(seed uint64) (all []Fault, numbers []uint64) {
		o := options()
		o.Seed = seed
		run, err := New(o)
		require.NoError(t, err)
		for range 2 * len(o.Faults) {
			k, rng := run.r.draw()
			all, numbers = append(all, k.name), append(numbers, rng.Uint64())
		}
		return all, numbers
	}
	faults, numbers := plan(7)
	again, same := plan(7)
	require.Equal(t, faults, again)
	require.Equal(t, numbers, same)
	require.ElementsMatch(t, Faults(), faults[:len(faults)/2])
	require.ElementsMatch(t, Faults(), faults[len(faults)/2:])
	other, _ := plan(8)
	require.NotEqual(t, faults, other)
}

// When all transactions are done, only faults come that have not hit often enough.
func TestMissingFaultsComeAtTheEnd(t *testing.T) {
	run, err := New(options())
	require.NoError(t, err)
	run.r.committed.Store(1)
	for _, f := range Faults() {
		run.r.hits[f] = 1
	}
	require.True(t, run.r.enough())
	run.r.hits[Cut] = 0
	require.False(t, run.r.enough())
	for range 3 {
		k, _ := run.r.draw()
		require.Equal(t, Cut, k.name)
	}
}

func TestMistakes(t *testing.T) {
	for want, change := range map[string]func(*Options){
		"unknown fault":                func(o *Options) { o.Faults = []Fault{"sabotage"} },
		"majority":                     func(o *Options) { o.Storages = 2 },
		"take over":                    func(o *Options) { o.Servers = 1 },
		"needs a cluster":              func(o *Options) { o.Postgres = "postgres://127.0.0.1/app" },
		"remove log-schema":            func(o *Options) { o.Postgres = "postgres://127.0.0.1/app?log-schema=waltz_log" },
		"remove archive":               func(o *Options) { o.Postgres = "postgres://127.0.0.1/app?archive=file:///archive" },
		"not an address of PostgreSQL": func(o *Options) { o.Postgres = "file:///log" },
		"at least 1":                   func(o *Options) { o.Clients = 0 },
	} {
		o := options()
		change(&o)
		_, err := New(o)
		require.ErrorContains(t, err, want)
	}
}

func TestCommandsOfStatus(t *testing.T) {
	const reset = "waltz storage reset --storage 127.0.0.1:1 --partition 3 --keep"
	s := admin.Status{
		Stopped: make([]admin.ServerStatus, 1), // it must not be forgotten
		States: []admin.PartitionState{
			{Partition: 2, Old: "metadata is older than the storages"},
			{Partition: 3, Replicas: []admin.Replica{{Problem: "its journal is damaged: " + reset, Command: reset}}},
		},
	}
	require.Equal(t, []string{reset, "waltz cluster update-metadata --zk z"}, remedies(s, "--zk z"))
}
