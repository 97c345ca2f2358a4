//go:build compat

package compat

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/callers"
	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/waltz"
)

// Today's client rests appends on each other, while servers that know nothing of that are replaced by
// today's, and those by old ones again. All answers must be true.
func TestChainsMeetOldServers(t *testing.T) {
	t.Parallel()
	old, now := find(t, secondRelease), find(t, checkout)
	for name, layout := range layouts(old) {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, old, layout)
			require.NoError(t, c.Start(patient(t)))
			awaitHealth(t, old, c)
			client := dialServers(t, c)
			requireChainRefused(t, client)
			h := underChains(t, client, func(working func()) {
				for _, r := range []*release{now, old} {
					for _, p := range c.Servers {
						require.NoError(t, c.Restart(patient(t), p.Name, r.waltz(t)))
						working()
					}
					require.NoError(t, process.Until(patient(t), nil, func(context.Context) error {
						if client.CanRest(0) != (r == now) {
							return errors.New("the client has not noticed the server's version")
						}
						return nil
					}))
					working()
				}
			})
			require.NoError(t, h.Check())
			chained := map[history.Outcome]int{}
			for _, o := range h.Ops {
				if len(o.After) > 0 {
					chained[o.Outcome]++
				}
			}
			require.Positive(t, chained[history.Committed])
			require.Positive(t, chained[history.Conflict])
		})
	}
}

func dialServers(t *testing.T, c *localcluster.Cluster) *waltz.Client {
	var addresses []string
	for _, p := range c.Servers {
		addresses = append(addresses, p.Address)
	}
	client, err := waltz.Dial(patient(t), "waltz://"+strings.Join(addresses, ","), waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client
}

// requireChainRefused rests an append on one that is refused. The log is empty, so a server that got
// the second one would commit it.
func requireChainRefused(t *testing.T, client *waltz.Client) {
	lock := waltz.LockName("row").ID(1)
	tx := waltz.Transaction{Locks: []waltz.Lock{lock.Write()}, Unseen: 1000} // beyond the end of the log
	head, err := client.Start(0, tx)
	require.NoError(t, err)
	tx.Unseen = 0
	next, err := client.Start(0, tx, waltz.After{Lock: lock, Pending: head})
	require.NoError(t, err)
	_, err = head.Wait(patient(t))
	require.ErrorIs(t, err, waltz.ErrInvalid)
	_, err = next.Wait(patient(t))
	require.ErrorAs(t, err, new(*waltz.StaleError))
	require.False(t, client.CanRest(0))
}

// lines counts the lines that a recorder prints.
type lines struct{ atomic.Int64 }

func (l *lines) Write(b []byte) (int, error) {
	l.Add(1)
	return len(b), nil
}

// underChains appends while do runs, and returns the history. working waits for some more commits.
func underChains(t *testing.T, client *waltz.Client, do func(working func())) *history.History {
	var progress lines
	path := filepath.Join(t.TempDir(), "recording")
	recorder, err := callers.NewRecorder(path, &progress)
	require.NoError(t, err)
	a := &callers.Appender{Name: "a", Client: client, Recorder: recorder, Goroutines: 8, Locks: 200, Chains: true}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	do(func() {
		goal := progress.Load() + 4
		require.NoError(t, process.Until(patient(t), nil, func(context.Context) error {
			if progress.Load() < goal {
				return errors.New("too little is committed")
			}
			return nil
		}))
	})
	stop()
	require.NoError(t, errors.Join(<-ended, recorder.Close()))

	h := &history.History{Logs: map[waltz.Partition][]history.Entry{}}
	recording, err := os.Open(path)
	require.NoError(t, err)
	require.NoError(t, errors.Join(h.Add(recording), recording.Close()))
	for p := range waltz.Partition(partitions) {
		mark, err := client.HighWaterMark(patient(t), p)
		require.NoError(t, err)
		for tx, err := range client.Read(patient(t), p, 0, mark) {
			require.NoError(t, err)
			h.Logs[p] = append(h.Logs[p], callers.Entry(&tx))
		}
	}
	return h
}
