package pgaddress

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"github.com/waltz-log/waltz/internal/sql/grace"
)

// CancelLate lets statements finish as package grace says, unless the configuration has its own
// way to end them.
func CancelLate(config *pgconn.Config) {
	build := config.BuildContextWatcherHandler
	config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		handler := build(conn)
		if usual, is := handler.(*pgconn.DeadlineContextWatcherHandler); is && usual.DeadlineDelay == 0 {
			return lateHandler{usual}
		}
		return handler
	}
}

type lateHandler struct {
	*pgconn.DeadlineContextWatcherHandler
}

// HandleCancel implements ctxwatch.Handler.
func (h lateHandler) HandleCancel(ctx context.Context) {
	h.DeadlineDelay = grace.After(ctx)
	h.DeadlineContextWatcherHandler.HandleCancel(ctx)
}
