package postgres

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/killtest"
)

func TestFailedQueriesOfContexts(t *testing.T) {
	signal := func(function string) func(context.Context, *Snapshot) error {
		return func(ctx context.Context, s *Snapshot) error {
			return s.QueryRow(ctx, "SELECT "+function+"(pg_backend_pid()), pg_sleep(60)").Scan(nil, nil)
		}
	}
	const ids = "SELECT id FROM shelves"
	busy := func(second string) func(context.Context, *Snapshot) error {
		return func(ctx context.Context, s *Snapshot) error {
			rows, err := s.Query(ctx, ids)
			require.NoError(t, err)
			defer rows.Close()
			return s.QueryRow(ctx, second).Scan(new(int))
		}
	}

	kills.FailedQueries(t, map[string]killtest.FailedQuery[*Snapshot]{
		"canceled statement":     {Make: signal("pg_cancel_backend"), Status: http.StatusServiceUnavailable},
		"lost connection":        {Make: signal("pg_terminate_backend"), Status: http.StatusServiceUnavailable},
		"open rows, known query": {Make: busy(ids), Status: http.StatusInternalServerError},
		"open rows, new query":   {Make: busy("SELECT pieces + 1 FROM shelves"), Status: http.StatusInternalServerError},
	})
}
