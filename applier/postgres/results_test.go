package postgres

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

func batchOf(query string) *pgx.Batch {
	b := &pgx.Batch{}
	b.Queue(query)
	return b
}

// requireFailed checks that every method of the rows of a failed query works.
func requireFailed(t *testing.T, rows pgx.Rows, err error) {
	t.Helper()
	require.Error(t, err)
	require.NotPanics(t, func() {
		require.Empty(t, rows.FieldDescriptions())
		require.Empty(t, rows.RawValues())
		require.Zero(t, rows.CommandTag().RowsAffected())
		require.Nil(t, rows.Conn())
		require.Nil(t, rows.TypeMap())
		require.ErrorIs(t, rows.Scan(new(int)), err)
		_, valuesErr := rows.Values()
		require.ErrorIs(t, valuesErr, err)
		_, collectErr := pgx.CollectRows(rows, pgx.RowToMap)
		require.ErrorIs(t, collectErr, err)
		rows.Close()
		require.ErrorIs(t, rows.Err(), err)
	})
}

func TestFailedRowsAndBatchesReturnTheirError(t *testing.T) {
	b := newBench(t, migrated(t))
	for _, query := range []string{"SELECT id FROM nowhere", "COMMIT"} {
		require.Error(t, b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
			rows, err := tx.Query(ctx, query)
			requireFailed(t, rows, err)
			return nil
		}))
		require.Error(t, b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
			results := tx.SendBatch(ctx, batchOf(query))
			rows, err := results.Query()
			requireFailed(t, rows, err)
			require.ErrorIs(t, results.QueryRow().Scan(new(int)), err)
			_, execErr := results.Exec()
			require.ErrorIs(t, execErr, err)
			require.Nil(t, results.Tx())
			require.ErrorIs(t, results.Close(), err)
			return nil
		}))
	}
}

func TestBatchCannotBeginOrEndTheSQLTransaction(t *testing.T) {
	b := newBench(t, migrated(t))
	for _, options := range []pgx.TxOptions{{}, {BeginQuery: "SELECT 1"}} {
		err := b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
			require.NoError(t, insert(1)(ctx, tx))
			var batch pgx.Batch
			batch.BeginTx(options)
			results := tx.SendBatch(ctx, &batch)
			require.ErrorIs(t, results.Close(), applier.ErrEscape)
			require.Nil(t, results.Tx().Conn())
			require.ErrorIs(t, results.Tx().Commit(ctx), pgx.ErrTxClosed)
			require.ErrorIs(t, results.Tx().Rollback(ctx), pgx.ErrTxClosed)
			return nil
		})
		require.ErrorIs(t, err, applier.ErrEscape)
		require.Zero(t, b.count("SELECT count(*) FROM t"))
	}
}

// ownScanner scans a row itself, and notes whether the rows have a connection.
type ownScanner struct {
	n         int
	connected bool
}

func (s *ownScanner) ScanRow(rows pgx.Rows) error {
	s.connected = rows.Conn() != nil
	return rows.Scan(&s.n)
}

func TestCallbacksAndScannersGetNoConnection(t *testing.T) {
	b := newBench(t, migrated(t))
	var direct, inRows, inRow ownScanner
	require.NoError(t, b.step(waltz.None, func(ctx context.Context, tx *Tx) error {
		require.NoError(t, tx.QueryRow(ctx, "SELECT 1").Scan(&direct))
		var batch pgx.Batch
		batch.Queue("SELECT 2").Query(func(rows pgx.Rows) error {
			require.True(t, rows.Next())
			require.NotNil(t, rows.TypeMap())
			return inRows.ScanRow(rows)
		})
		batch.Queue("SELECT 0")
		batch.Queue("SELECT 3").QueryRow(func(row pgx.Row) error { return row.Scan(&inRow) })
		results := tx.SendBatch(ctx, &batch)
		require.Nil(t, results.Tx())
		return results.Close()
	}))
	require.Equal(t, []ownScanner{{n: 1}, {n: 2}, {n: 3}}, []ownScanner{direct, inRows, inRow})
}
