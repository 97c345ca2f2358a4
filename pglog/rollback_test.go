package pglog

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/pglog/pgmeta"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// savePoint copies the log's tables. rollBack restores them, like a failover that takes no time and
// breaks no connection.
func (p process) savePoint(t *testing.T) (rollBack func()) {
	save := "LOCK {schema}.heads IN EXCLUSIVE MODE;"
	restore := save
	for _, table := range []string{"metadata", "heads", "stamps", "frames"} {
		save += fmt.Sprintf("CREATE TABLE saved_%s AS TABLE {schema}.%[1]s;", table)
		restore += fmt.Sprintf("DELETE FROM {schema}.%s; INSERT INTO {schema}.%[1]s TABLE saved_%[1]s;", table)
	}
	run := func(statements string) {
		_, err := p.log.db.Pool().Exec(patient(t), p.log.db.SQL("DO $$ BEGIN "+statements+" END $$"))
		require.NoError(t, err)
	}
	run(save)
	return func() { run(restore) }
}

func TestNothingOfALostHistoryCommits(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	address := servers.PostgreSQL(t).NewDatabase(t)
	old := dial(t, address, Options{})
	other := dial(t, address, Options{Guest: true})
	old.appendAs(t, 0, 0)
	rollBack := old.savePoint(t)
	old.appendAs(t, 0, 1)
	seat := waltz.LockName("seat").ID(1)
	locks := []waltz.Lock{{LockID: seat, Mode: waltz.LockWrite}}
	base, err := old.Start(0, waltz.Transaction{Locks: locks})
	require.NoError(t, err)
	_, err = base.Wait(ctx)
	require.NoError(t, err)
	feed, err := old.Subscribe(ctx, waltz.SubscribeOptions{From: 2})
	require.NoError(t, err)
	_, err = feed.Next(ctx, 0)
	require.NoError(t, err)
	_, err = other.HighWaterMark(ctx, 0)
	require.NoError(t, err)
	_, noticed := old.Losses()

	rollBack()
	other.appendAs(t, 0, 1) // although it knows of transaction 2
	select {
	case <-noticed:
	case <-ctx.Done():
	}
	_, err = feed.Next(ctx, 0)
	require.ErrorIs(t, err, waltz.ErrOutOfRange)

	refused := func() {
		for _, tx := range []waltz.Transaction{
			{Unseen: 3},
			{Unseen: 3, Request: "again"},
			{Unseen: 3, Stamp: base.Stamp()},
			{Unseen: 1, Newest: 2, Stamp: base.Stamp()},
		} {
			_, err := old.Append(ctx, 0, tx)
			require.ErrorIs(t, err, waltz.ErrDiverged, "%+v", tx)
			require.NotErrorAs(t, err, new(*waltz.UnknownError))
		}
		follower, err := old.Start(0, waltz.Transaction{Locks: locks}, waltz.After{Lock: seat, Pending: base})
		require.NoError(t, err)
		_, err = follower.Wait(ctx)
		require.Regexp(t, "lost its end|stale", err)
	}
	refused()
	_, err = other.HighWaterMark(ctx, 0) // until the client has compared the histories, it takes the ID for the old one
	require.NoError(t, err)
	_, err = other.Append(ctx, 0, waltz.Transaction{Unseen: 2})
	require.NoError(t, err, "a bare ID that has come from the new history")
	refused()
	_, err = old.Append(ctx, 0, waltz.Transaction{Unseen: 1, Locks: locks})
	require.NoError(t, err, "the mark has survived, and the lock has not")
	refused()
	for _, p := range []process{old, other} {
		_, err = p.HighWaterMark(ctx, 0)
		require.NoError(t, err)
		losses, _ := p.Losses()
		require.Equal(t, []waltz.Loss{{ID: 2, Stamp: base.Stamp()}}, losses)
	}
}

// A server may finish on the new database what it has begun on the old one.
func TestRemainsOfALostClaimBlockNoPartition(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	p := dial(t, servers.PostgreSQL(t).NewDatabase(t), Options{})
	p.appendAs(t, 0, 0)
	_, err := p.log.db.Pool().Exec(ctx, p.log.db.SQL("UPDATE {schema}.heads SET promised = promised + 1e9, version = version # 1"))
	require.NoError(t, err)
	p.appendAs(t, 0, 1)

	state, version, err := metadata.LoadPartition(ctx, p.log.metadata, 0)
	require.NoError(t, err)
	state.Generation += 5
	_, err = metadata.SavePartition(ctx, p.log.metadata, 0, state, version)
	require.NoError(t, err)
	_, err = p.log.db.Pool().Exec(ctx, p.log.db.SQL("UPDATE {schema}.heads SET promised = promised + 1, version = version # 1"))
	require.NoError(t, err)
	p.appendAs(t, 0, 2)
	_, err = p.HighWaterMark(ctx, 0)
	require.NoError(t, err)
	losses, _ := p.Losses()
	require.Empty(t, losses)
}

// The old session may write its local start to the new database before it notices the loss.
func TestTheStartOfALostHistoryBlocksNoPartition(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	address := servers.PostgreSQL(t).NewDatabase(t) + "&retention=1MiB&archive=" + t.TempDir()
	old := dial(t, address, Options{})
	old.outgrow(t)
	require.NoError(t, old.Close())
	db, err := logdb.Open(ctx, address, logdb.Options{})
	require.NoError(t, err)
	defer db.Close()
	store := pgmeta.New(db)
	defer store.Close()
	state, version, err := metadata.LoadPartition(ctx, store, 0)
	require.NoError(t, err)
	state.Start = 48
	_, err = metadata.SavePartition(ctx, store, 0, state, version)
	require.NoError(t, err)

	p := dial(t, address, Options{Guest: true}) // a guest trims nothing
	p.appendLarge(t, 20)
	p.requireWhole(t, 52)
	replica, err := p.log.node.Load().storage.State(ctx, 0)
	require.NoError(t, err)
	state, _, err = metadata.LoadPartition(ctx, store, 0)
	require.NoError(t, err)
	require.Less(t, replica.Start, waltz.ID(32))
	require.Equal(t, replica.Start, state.Start)
	require.True(t, state.ReachesStart(replica))
}

// The log has more sessions than a client remembers.
func TestAHealthyLogTakesEveryMark(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const sessions = txn.PointsMax + 2
	ctx := patient(t)
	address := servers.PostgreSQL(t).NewDatabase(t)
	writer := dial(t, address, Options{})
	writer.appendAs(t, 0, 0)
	early := dial(t, address, Options{Guest: true})
	for id := range waltz.ID(sessions) {
		_, err := writer.Seal(ctx) // it opens the next session
		require.NoError(t, err)
		require.NoError(t, writer.Unseal(ctx))
		writer.appendAs(t, 0, id+1)
	}
	for _, p := range []process{early, writer, dial(t, address, Options{Guest: true})} {
		var txs []waltz.Transaction
		for c, err := range writer.Read(ctx, 0, 0, sessions) {
			require.NoError(t, err)
			txs = append(txs, waltz.Transaction{Unseen: c.ID + 1}, waltz.Transaction{Unseen: c.ID + 1, Stamp: c.Stamp})
		}
		_, err := p.Append(ctx, 0, waltz.Transaction{Unseen: 1 << 40})
		require.ErrorIs(t, err, waltz.ErrInvalid)
		_, err = p.AppendBatch(ctx, 0, txs)
		require.NoError(t, err)
		_, err = p.HighWaterMark(ctx, 0)
		require.NoError(t, err)
		losses, _ := p.Losses()
		require.Empty(t, losses)
	}
}
