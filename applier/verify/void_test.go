package verify_test

import (
	"bytes"
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// void declares a transaction of partition 1 void, and waits until a view has met the record.
func (b *bank) void(v view, id waltz.ID) {
	found, err := b.log.Client().Fetch(b.t.Context(), 1, []waltz.ID{id})
	require.NoError(b.t, err)
	record := b.log.Append(1, void.Transaction(&found[0], "moved", "a mistake", "an operator"))
	require.NoError(b.t, v.WaitFor(b.t.Context(), 1, record))
}

// appliedVoids returns the void transactions that the tables are said to have, and the epoch of partition 1.
func (b *bank) appliedVoids() (ids []waltz.ID, epoch int64) {
	id := viewstate.View{Name: "bank", Version: 1}
	require.NoError(b.t, viewdb.With(b.address, func(db viewdb.DB) error {
		marks, err := db.State().Marks(b.t.Context(), id)
		require.NoError(b.t, err)
		epoch = marks[1].Epoch

		all, err := db.State().UnsettledVoids(b.t.Context(), id)
		for _, u := range all {
			ids = append(ids, u.ID)
		}
		return err
	}))
	return ids, epoch
}

func (b *bank) requireAppliedVoids(want ...waltz.ID) (epoch int64) {
	b.t.Helper()
	ids, epoch := b.appliedVoids()
	require.Equal(b.t, want, ids)
	return epoch
}

func TestAPassingVerificationEndsAnAppliedVoid(t *testing.T) {
	onEachSystem(t, func(t *testing.T, b *bank) {
		live := b.start()
		b.commit(live, moved, move{1, 10}, move{1, 500})
		b.void(live, 1)

		require.Error(t, b.record(verify.Options{}).Err())
		require.NoError(t, b.record(verify.Options{Omit: []string{"accounts.balance", "moves"}}).Err())
		b.exec("UPDATE accounts SET balance = 10", "DELETE FROM moves WHERE amount = 500")
		require.NoError(t, b.record(verify.Options{NoRecord: true}).Err())
		before := b.requireAppliedVoids(1)
		require.Contains(t, b.status(), "record a verification that passes")

		require.NoError(t, b.record(verify.Options{}).Err())

		require.Greater(t, b.requireAppliedVoids(), before)
		b.commit(live, moved, move{1, 5})
	})
}

// onComparison is a destination for log output. It calls its function when a verification compares a table.
type onComparison func()

func (do onComparison) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("comparing a table")) {
		do()
	}
	return len(line), nil
}

func TestAVerificationEndsNoVoidThatItsReplayHasApplied(t *testing.T) {
	b := newBank(t, "sqlite")
	live := b.start()
	b.commit(live, moved, move{1, 1}, move{1, 20}, move{1, 300})
	b.void(live, 0)
	b.exec("UPDATE accounts SET balance = 320", "DELETE FROM moves WHERE amount = 1")
	beforeTheSnapshot := func(ctx context.Context, db *sql.DB) error {
		b.void(live, 1)
		return b.migrate(ctx, db)
	}
	afterTheSnapshot := sync.OnceFunc(func() { b.void(live, 2) })
	b.options.Logger = slog.New(slog.NewTextHandler(onComparison(afterTheSnapshot), nil))

	require.NoError(t, b.record(verify.Options{Migrate: beforeTheSnapshot}).Err())

	b.requireAppliedVoids(1, 2)
}
