package pgstorage

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/storagetest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/storage"
)

func TestConformance(t *testing.T) {
	rounds := testrun.Size(3, 12, 300)
	server := servers.PostgreSQL(t)
	run := func(t *testing.T, seed uint64, front *dbtest.Server) {
		db := openDB(t, strings.Replace(server.NewDatabase(t), server.Addr(), front.Addr(), 1))
		storagetest.Run(t, seed, rounds, func() storagetest.Storage { return New(db, nil) })
	}
	t.Run("direct", func(t *testing.T) { run(t, 1, server) })
	t.Run("pooled", func(t *testing.T) { run(t, 2, dbtest.PgBouncer(t, server, "transaction")) })
	t.Run("on disk", func(t *testing.T) {
		o := storage.Options{Dir: t.TempDir(), ClusterKey: "key", JournalFileBytes: 1 << 20, FlushBytes: 64 << 10}
		storagetest.Run(t, 1, rounds, func() storagetest.Storage {
			s, err := storage.Open(t.Context(), o)
			require.NoError(t, err)
			for p := range txn.Partition(storagetest.Partitions) {
				_, err := s.CreateReplica(t.Context(), p)
				require.NoError(t, err)
			}
			return s
		})
	})
}
