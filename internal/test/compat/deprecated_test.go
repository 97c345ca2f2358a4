//nolint:staticcheck // the deprecated names are the subject
package compat

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// These tests show that deprecated names still do their work.

type oldSnapshot interface {
	Query(ctx context.Context, query string, args ...any) (*sqlite.Rows, error)
	QueryRow(ctx context.Context, query string, args ...any) sqlite.Row
}

type oldTx interface {
	oldSnapshot
	Exec(ctx context.Context, query string, args ...any) (int64, error)
}

func TestDeprecatedViews(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { deprecatedView(t, newDatabase(t, "sqlite"), sqlite.Open) })
	t.Run("mariadb", func(t *testing.T) { deprecatedView(t, servers.MariaDB(t).NewDatabase(t), mysql.Open) })
}

func deprecatedView[Tx oldTx, S oldSnapshot](t *testing.T, db string,
	open func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error),
) {
	ctx, log := patient(t), waltztest.New(t, waltztest.WithPartitions(1))
	client, kind := log.Client(), waltz.NewKind[int]("number")
	require.NoError(t, sqldb.Exec(ctx, db, "CREATE TABLE numbers (n BIGINT PRIMARY KEY)"))
	view, err := open(ctx, client, db, applier.Options{Name: "numbers", Policy: applier.DeadLetter, HA: applier.Lease, Meaning: "v1"},
		applier.On(kind, func(ctx context.Context, tx Tx, r waltz.Record[int]) error {
			n, err := tx.Exec(ctx, "INSERT INTO numbers VALUES (?), (?)", r.Value, -r.Value)
			if err == nil && n != 2 {
				t.Errorf("Exec counts %d rows, want 2", n)
			}
			return err
		}))
	require.NoError(t, err)
	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- view.Run(running) }()
	defer func() {
		stop()
		<-ended
		require.NoError(t, view.Close())
	}()
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	require.NoError(t, err)
	defer runner.Close()
	seven := txcontext.Context[S]{Execute: func(_ context.Context, _ S, b *txcontext.Builder) error { return kind.Put(b, 7) }}
	_, err = runner.Run(ctx, seven, txcontext.Fresh(), txcontext.WaitApplied())
	require.NoError(t, err)

	log.ForceLockConflict(1)
	_, err = runner.Run(ctx, seven, txcontext.AttemptsMax(1))
	require.ErrorIs(t, err, txcontext.ErrAttempts)

	require.NoError(t, view.SnapshotFor(ctx, 0, "key", func(ctx context.Context, s S, mark waltz.ID) error {
		var n int
		var release string
		require.NoError(t, s.QueryRow(ctx, "SELECT meaning_hash FROM waltz_high_water_marks WHERE lease_until > 0").Scan(&release))
		require.Equal(t, "v1", release)
		require.ErrorIs(t, s.QueryRow(ctx, "SELECT n FROM numbers WHERE n = 0").Scan(&n), sql.ErrNoRows)
		rows, err := s.Query(ctx, "SELECT n FROM numbers WHERE n > ?", 0)
		require.NoError(t, err)
		require.Equal(t, []string{"n"}, rows.Columns())
		require.True(t, rows.Next())
		require.NoError(t, rows.Scan(&n))
		require.Equal(t, 7, n)
		return errors.Join(rows.Err(), rows.Close())
	}))

	_, err = runner.Run(ctx, seven, txcontext.WaitApplied()) // the table has this key already
	require.NoError(t, err)
	require.NoError(t, process.Until(ctx, nil, func(context.Context) error {
		if view.Status()[0].Dead != 1 {
			return errors.New("the status has no dead letter")
		}
		return nil
	}))
}

func TestDeprecatedSetEphemeral(t *testing.T) {
	s, err := local.Open(local.Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	for _, value := range []string{"first", "second"} {
		require.NoError(t, s.SetEphemeral(t.Context(), "key", []byte(value)))
		got, _, err := s.Get(t.Context(), "key")
		require.NoError(t, err)
		require.Equal(t, value, string(got))
	}
}
