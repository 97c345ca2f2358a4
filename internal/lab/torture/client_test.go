package torture

import (
	"context"
	"io"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// The last fault of a run may have restarted the client.
func TestAClientMayBeEndedDuringItsStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	job := Job{Log: "postgres://app@" + dbtest.FreeAddress(t) + "/app"}
	require.NoError(t, Client(ctx, job, io.Discard, slog.New(slog.DiscardHandler)))
	job.ToEnd = true
	require.Error(t, Client(ctx, job, io.Discard, slog.New(slog.DiscardHandler)), "its view lacks the end")
}
