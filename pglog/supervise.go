package pglog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/pglog/network"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
)

// adjustMax limits the statements of one adjustment.
const adjustMax = 10 * time.Second

// supervise keeps a node running while this process should serve, until life ends. It returns when the first
// node is ready, if there is one.
func (l *Log) supervise(ctx, life context.Context) error {
	if l.options.ReadOnly {
		return l.startReader(ctx)
	}
	key := metadata.AssignmentKey
	if l.options.Guest {
		key = metadata.ServersKey
	}
	changes, err := l.metadata.Watch(life, key)
	if err != nil {
		return err
	}
	if err := l.adjust(ctx); err != nil {
		return err
	}
	n := l.node.Load()
	l.supervising.Go(func() { l.follow(life, changes) })
	if n == nil {
		return nil
	}
	err = n.server.Ready(ctx)
	if _, damaged := errors.AsType[*server.DamagedError](err); damaged || l.node.Load() != n {
		return nil // the client learns which partitions are served, and by whom
	}
	return err
}

func (l *Log) follow(ctx context.Context, changes <-chan struct{}) {
	job := retry.Job{Name: "serve the log", Logger: l.options.Logger, Pauses: retry.Backoff{Min: 20 * time.Millisecond, Max: 250 * time.Millisecond}}
	for {
		select {
		case <-ctx.Done():
			return
		case <-changes:
		case <-l.db.Refusals():
			l.readUntilWritable(ctx)
		case <-l.restarted:
			// The metadata may have gone back, and a new server remembers nothing of it.
			l.options.Logger.Warn("the log's database has restarted or failed over", "database", l.db.Address())
			_ = l.stopNode(0) // clients send again what was in flight
		}
		for err := l.adjust(ctx); err != nil; err = l.adjust(ctx) {
			if job.Wait(ctx, err) != nil {
				return
			}
		}
		job.Reset()
	}
}

func (l *Log) adjust(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, adjustMax)
	defer cancel()
	if l.options.Guest {
		return l.adjustGuest(ctx)
	}
	if l.node.Load() == nil {
		if err := l.startNode(ctx, false); err != nil {
			return err
		}
	}
	assignment, _, err := metadata.LoadAssignment(ctx, l.metadata)
	if err != nil {
		return err
	}
	l.assignment.Store(&assignment)
	owns := slices.ContainsFunc(assignment.Partitions, func(o metadata.Owner) bool { return o.Server == l.network.Self().Name })
	l.network.SetPrompt(owns)
	return nil
}

// adjustGuest begins to serve if nobody else does, and stops when an instance has come.
func (l *Log) adjustGuest(ctx context.Context) error {
	servers, err := l.network.Servers(ctx)
	if err != nil {
		return err
	}
	l.network.SetPrompt(true) // the readers of a sink or a gateway wait for its feed
	others := slices.DeleteFunc(servers, func(s metadata.Server) bool { return s.Leaving || s.Name == l.network.Self().Name })
	switch {
	case len(others) == 0 && l.node.Load() == nil:
		return l.startNode(ctx, false)
	case slices.ContainsFunc(others, func(s metadata.Server) bool { return network.RankOf(s.Name) != network.Guest }):
		_ = l.stopNode(stopMax) // clients send again what was in flight
	}
	return nil
}
