package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// logTimeout is how long commands wait for a log. Only waltz sink run and waltz log capture wait forever.
const logTimeout = 10 * time.Second

// reachSink connects to the log of a sink, or gives up soon.
func reachSink(ctx context.Context, cmd *invocation, s *sinks.Sink) (*waltz.Client, error) {
	ctx, cancel := withLogTimeout(ctx)
	defer cancel()
	return dialSink(ctx, cmd, s)
}

// reachToRebuild is [dialToRun] for one sink, and gives up soon.
func reachToRebuild(ctx context.Context, cmd *invocation, s *sinks.Sink) (*waltz.Client, error) {
	ctx, cancel := withLogTimeout(ctx)
	defer cancel()
	return dialToRun(ctx, cmd, s)
}

func withLogTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, logTimeout, fmt.Errorf("gave up after %s", logTimeout))
}

// dialSink connects to the existing log of a sink.
func dialSink(ctx context.Context, cmd *invocation, s *sinks.Sink) (*waltz.Client, error) {
	return dialSinkWith(ctx, cmd, schemes.ExistingFolder(), s)
}

// dialToRun connects to the log of sinks that are about to run together. If one of them captures its source
// itself, a log in a folder or in PostgreSQL is created if need be, and keeps what the captured sinks still need.
func dialToRun(ctx context.Context, cmd *invocation, together ...*sinks.Sink) (*waltz.Client, error) {
	if !slices.ContainsFunc(together, (*sinks.Sink).OwnsCapture) {
		return dialSinkWith(ctx, cmd, schemes.ExistingFolder(), together...)
	}
	var holds []func(waltz.Partition) waltz.ID
	for _, s := range together {
		if s.Captured() {
			holds = append(holds, s.Hold)
		}
	}
	inFolder := embedded.CaptureOptions(holds[0], holds[1:]...)
	inFolder.Mode = embedded.OpenOrCreate
	c, err := dialSinkWith(ctx, cmd, inFolder, together...)
	if err != nil || !pgaddress.IsURL(together[0].Log()) {
		return c, err
	}
	if r, err := c.Retention(ctx); err == nil && r.Bytes == 0 && r.Age == 0 {
		cmd.logger.Warn("the log keeps all captured changes for ever: for a log that discards them, put a new log-schema into its address; the tables are then copied again")
	}
	return c, nil
}

func dialSinkWith(ctx context.Context, cmd *invocation, inFolder embedded.Options, together ...*sinks.Sink) (*waltz.Client, error) {
	s := together[0]
	if s.Log() == "" {
		return nil, usagef("no log: write source: { log: waltz://host:port } in the file, or give --log, or set WALTZ_LOG")
	}

	appends := slices.ContainsFunc(together, (*sinks.Sink).Captured) // such a sink asks for its copies through the log
	c, err := dialWith(ctx, cmd, s.Log(), "", inFolder, !appends)
	if errors.Is(err, waltz.ErrAddress) {
		return nil, usagef("the address of the log: %w", err)
	}
	return c, err
}
