package service_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/restore"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// storageInFolder is the storage of an embedded log with one partition.
type storageInFolder struct{ dir string }

func (o storageInFolder) ClusterKey(context.Context, string) (string, error) {
	return storage.ClusterKey(storage.Options{Dir: o.dir})
}

func (o storageInFolder) Join(ctx context.Context, _, clusterKey string) (restore.Storage, error) {
	s, err := storage.Open(ctx, storage.Options{Dir: o.dir, ClusterKey: clusterKey})
	if err == nil {
		_, err = s.CreateReplica(ctx, 0)
	}
	return s, err
}

// restoredFrom returns the site with a new database, and with a log that is restored from a backup.
func (s site) restoredFrom(folder string) site {
	from, err := backup.Open(s.t.Context(), backup.Folder(folder))
	require.NoError(s.t, err)
	dir := s.t.TempDir()
	store, err := local.Open(local.Options{Dir: filepath.Join(dir, "metadata")})
	require.NoError(s.t, err)

	_, err = restore.Run(s.t.Context(), restore.Options{
		Backup: from, Metadata: store, Storages: storageInFolder{filepath.Join(dir, "storage")},
		Founding: metadata.Founding{Cluster: metadata.NewCluster(from.Name, 1), Targets: [][]string{{"local"}}},
	})
	require.NoError(s.t, errors.Join(err, store.Close()))

	s.Log, s.Schemes = "file://"+dir, []waltz.Scheme{embedded.Scheme}
	return s.emptied()
}

// keyedMessage is a message with the result of StableKeyOf.
type keyedMessage struct {
	service.Message
	stableKey string
}

// feedTo returns the bank with a subscription, and a function that waits for its next message.
func feedTo(t *testing.T) (_ []service.Event, next func(want funded) keyedMessage) {
	received := make(chan keyedMessage, 100)
	feed := service.Subscribe("feed", func(ctx context.Context, batch []service.Message) error {
		for _, m := range batch {
			key, err := service.StableKeyOf(ctx, m)
			if err != nil {
				return err
			}
			received <- keyedMessage{m, key}
		}
		return nil
	}, funded{})

	return bankWith(feed), func(want funded) keyedMessage {
		t.Helper()
		soon(t, "a message arrives", func() bool { return len(received) > 0 })
		m := <-received
		require.Equal(t, want, m.Event)
		return m
	}
}

// request commits an event with its wallet as the idempotency key.
func (r *running) request(f funded) {
	r.t.Helper()
	_, err := r.Decide(r.t.Context(), f.Wallet, func(d *service.Decision) error { return d.Put(f) })
	require.NoError(r.t, err)
}

func TestAMessageKeepsItsKeyAfterARestore(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).leased(time.Hour)
	events, next := feedTo(t)
	gone, resent := funded{"gone", 1}, funded{"resent", 1}
	r := s.start(events...)
	s.awaitKeys("waltz.claim:", 1)
	folder := t.TempDir()
	_, err := backup.Run(t.Context(), s.log.Client(), backup.Folder(folder), backup.Options{})
	require.NoError(t, err)
	r.request(gone)
	r.request(resent)
	other, lost := next(gone), next(resent)
	require.NoError(t, r.stop())

	r = s.restoredFrom(folder).start(events...)
	r.request(resent)
	require.NoError(t, tasks.Release(t.Context(), r.Log(), s.Name, []waltz.Partition{0}))

	again := next(resent)
	require.Equal(t, lost.Key, again.Key)
	require.NotEqual(t, other.Key, again.Key)
}

// Waltz 0.9.0 may have delivered the events that are open at the upgrade, with keys from their positions.
func TestOnlyMessagesAfterTheUpgradeGetStableKeys(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).leased(time.Hour)
	events, next := feedTo(t)
	s.held().after(events, funded{"open", 1})
	claims := s.logged("waltz.claim:")
	last := claims[len(claims)-1]
	old, err := reaction.Parse(last.Data)
	require.NoError(t, err)
	old.Claim.Number++
	old.Claim.StableMessages = nil
	s.record(0, reaction.Lane{Service: s.Name, Reaction: "feed"}.ClaimKey(old.Claim.Number), &old)

	r := s.start(events...)
	open := next(funded{"open", 1})
	r.request(funded{"new", 1})
	later := next(funded{"new", 1})

	require.NotEqual(t, open.stableKey, open.Key)
	require.Equal(t, later.stableKey, later.Key)
}
