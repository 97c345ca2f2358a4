package applier

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

// runWithHeartbeat writes heartbeats while the partitions run, and records how they have ended.
func (a *engine) runWithHeartbeat(ctx context.Context) error {
	board := new(retry.Board)
	stop := a.db.StartHeartbeat(heartbeat.Options{
		Subject:  heartbeat.Subject{Kind: heartbeat.View, Name: a.o.Name, Version: a.o.Version},
		Instance: a.o.Instance, Board: board, Logger: a.logger,
		State: a.heartbeatState,
	})

	err := a.runPartitions(retry.WithBoard(ctx, board))
	switch e, is := errors.AsType[*TransactionError](err); {
	case is && e.Fault.Text != "":
		stop(heartbeat.FailedAt(e.Partition, e.ID, e.Fault.Text))
	case err != nil:
		stop(errors.New("see its log output")) // the error itself may quote a row
	default:
		stop(nil)
	}
	return err
}

func (a *engine) heartbeatState(context.Context) heartbeat.State {
	state := heartbeat.State{Release: version.Own().Release}
	if a.values != nil {
		state.Values, state.Risks = a.values.Digest, a.values.Risks()
	}
	return state
}
