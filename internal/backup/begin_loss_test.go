package backup_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/metadata"
)

// A recovery with a loss keeps the ancestors, although the log may then end below their cuts.
func TestBackupOfARestoredLogThatHasLostItsCutBeginsAtZero(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := cluster.New(t, cluster.Options{Storage: cluster.Small})
		parent := metadata.Ancestor{Key: "parent", RestoredAt: time.Now().UTC(), Cuts: []txn.ID{1}, Backup: "/earlier"}
		require.NoError(t, metadata.SaveAncestors(t.Context(), c.Meta, []metadata.Ancestor{parent}))
		c.StartServer()
		client := c.Dial()
		time.Sleep(time.Second)
		for _, state := range []string{"the log ends below the cut", "the log has a new transaction there"} {
			appendOne(t, client)
			result, err := backup.Run(t.Context(), client, backup.NewMemory(), backup.Options{Packs: true})
			require.NoError(t, err, state)
			require.Nil(t, result.Earlier, state)
		}
	})
}
