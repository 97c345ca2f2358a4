package crosscheck

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
)

// startYielding ends the source's snapshot as soon as anybody waits for it. Otherwise a migration would wait
// for a long SELECT, and the application's writes would queue behind the migration.
func (s *Session) startYielding(ctx context.Context) error {
	const awaited = "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND locktype IN ('relation', 'virtualxid') AND $1 = ANY (pg_blocking_pids(pid)))"
	var pid int
	if err := s.source.QueryRowContext(ctx, "SELECT pg_backend_pid()").Scan(&pid); err != nil {
		return err
	}
	s.stopYielding = parallel.Start(ctx, func(ctx context.Context) {
		for retry.Sleep(ctx, pollEvery) == nil {
			var blocks bool
			if s.pool.QueryRowContext(ctx, awaited, pid).Scan(&blocks) == nil && blocks {
				s.yielded.Store(true)
				_, _ = s.pool.ExecContext(ctx, "SELECT pg_terminate_backend($1)", pid) // the next round tries again
			}
		}
	})
	return nil
}
