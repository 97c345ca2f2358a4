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

	if err := a.runPartitions(retry.WithBoard(ctx, board)); err != nil {
		stop(errors.New("see its log output")) // the error itself may quote a row
		return err
	}
	stop(nil)
	return nil
}

func (a *engine) heartbeatState(context.Context) heartbeat.State {
	state := heartbeat.State{Release: version.Own().Release}
	if a.values != nil {
		state.Values, state.Risks = a.values.Digest, a.values.Risks()
	}
	return state
}
