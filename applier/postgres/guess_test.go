package postgres

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/applier/postgres/internal/guess"
)

// branching returns a handler whose every statement depends on the tags of those before it.
func branching(ids []int) func(context.Context, *Tx) error {
	return func(ctx context.Context, tx *Tx) error {
		var seen int64
		for _, id := range ids {
			query := "UPDATE t SET n = n + $2 WHERE id = $1"
			if id < 0 {
				query = "DELETE FROM t WHERE id > -$1::bigint AND n % 2 = $2::bigint % 2"
			}
			tag, err := tx.Exec(ctx, query, id, 1000+seen)
			if err == nil && id >= 0 && tag.RowsAffected() == 0 {
				_, err = tx.Exec(ctx, "INSERT INTO t VALUES ($1, $2)", id, 1000+seen)
			}
			if err != nil {
				return err
			}

			seen += tag.RowsAffected()
			if tag.RowsAffected() > 3 {
				return errors.New("too many rows")
			}
		}
		return nil
	}
}

func TestGuessedTagsCommitWhatTrueTagsCommit(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		outcome := func(tags *guess.Memory, batches [][]int) (all []string) {
			b.tags = tags
			b.exec("DELETE FROM t")
			for _, ids := range batches {
				err := b.step(b.mark(), branching(ids))
				all = append(all, fmt.Sprint(err, b.count("SELECT coalesce(sum(hashtext(id || ' ' || n)), 0) FROM t")))
			}
			return all
		}

		rapid.Check(t, func(t *rapid.T) {
			batches := rapid.SliceOfN(rapid.SliceOfN(rapid.IntRange(-3, 8), 1, 12), 2, 3).Draw(t, "batches")
			require.Equal(t, outcome(nil, batches), outcome(new(guess.Memory), batches))
		})
	})
}

func TestAStatementWhoseTagsVaryMakesFewBatchesRunTwice(t *testing.T) {
	b := newBench(t, migrated(t))
	b.tags = new(guess.Memory)
	b.exec("INSERT INTO t SELECT generate_series(1, 10), 0")

	var twice []int
	for batch := range 30 {
		attempts, waited := 0, 0
		require.NoError(t, b.step(b.mark(), func(ctx context.Context, tx *Tx) error {
			attempts++
			for i := range 10 {
				if _, err := tx.Exec(ctx, "UPDATE t SET n = n + 1 WHERE id <= $1", (batch+i)%10); err != nil {
					return err
				}
				if _, err := tx.Exec(ctx, "UPDATE t SET n = n + 1 WHERE id = 1"); err != nil {
					return err
				}
				if tx.h.s.pipe == nil {
					waited++
				}
			}
			return nil
		}))

		require.LessOrEqual(t, attempts, 2)
		require.Equal(t, max(0, 1-batch), waited, "a statement with a steady tag waits only in its first call")
		if attempts == 2 {
			twice = append(twice, batch)
		}
	}
	require.Equal(t, []int{0, 1, 3, 9}, twice)
	require.EqualValues(t, 30*(45+10), b.count("SELECT sum(n) FROM t"))
}

func TestAWrongGuessLeadsIntoNoEndlessLoop(t *testing.T) {
	b := newBench(t, migrated(t))
	b.tags = new(guess.Memory)
	b.exec("INSERT INTO t VALUES (5, 0)")

	// Nothing after the free number is ever taken, so only a true tag ends this loop.
	require.NoError(t, b.step(b.mark(), func(ctx context.Context, tx *Tx) error {
		for id := 1; ; id++ {
			tag, err := tx.Exec(ctx, "INSERT INTO t VALUES ($1, 0) ON CONFLICT DO NOTHING", id)
			if err != nil || tag.RowsAffected() == 0 {
				return err
			}
		}
	}))
	require.EqualValues(t, 5, b.count("SELECT count(*) FROM t"))
}
