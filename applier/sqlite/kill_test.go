package sqlite

import (
	"context"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/waltz-log/waltz/internal/test/killtest"
)

func TestMain(m *testing.M) {
	kills.Main()
	goleak.VerifyTestMain(m)
}

var kills = killtest.Database[Tx, Snapshot]{
	New:  func(t *testing.T) string { return "sqlite://" + filepath.Join(t.TempDir(), "view.db") },
	Open: Open, OpenLog: OpenLog, OpenDB: OpenDB,
	Exec: func(ctx context.Context, tx Tx, query string, args ...any) error {
		_, err := tx.ExecContext(ctx, query, args...)
		return err
	},
	Scan: func(ctx context.Context, s Snapshot, query string, n *int64) error {
		return s.QueryRowContext(ctx, query).Scan(n)
	},
	Serial: "INTEGER",
}

func TestKilledAtEveryStage(t *testing.T) { kills.KilledAtEveryStage(t) }

func TestKilledWithLetters(t *testing.T) { kills.KilledWithLetters(t) }

func TestContextsOnTheRealLog(t *testing.T) { kills.ContextsOnTheRealLog(t) }

func TestFailedQueriesOfContexts(t *testing.T) { kills.FailedQueries(t, nil) }
