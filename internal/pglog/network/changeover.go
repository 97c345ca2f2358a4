package network

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/pglog/relay"
)

const (
	// retryDirect is the longest pause between two attempts to leave the relay, and the pause after a fallback.
	retryDirect = 5 * time.Second
	// reportAfter is how long attempts may fail unreported. The server needs a moment to learn of a new key.
	reportAfter = 3 * time.Second
)

// relayedConn describes a connection for [Contact.Relayed]. The network's mutex guards it.
type relayedConn struct {
	server, problem string
	began           time.Time
}

// relayedAt returns the value of [Contact.Relayed]. Each connection begins on the relay, so the new ones don't count.
// Otherwise all instances would seem to use the relay after each restart of the database.
func (n *Network) relayedAt(now time.Time) map[string]string {
	n.mu.Lock()
	defer n.mu.Unlock()

	relayed := map[string]string{}
	for r := range n.relayed {
		if now.Sub(r.began) > reportAfter {
			relayed[r.server] = max(relayed[r.server], r.problem)
		}
	}
	return relayed
}

// changeOver tries to make a relayed connection direct, until ctx ends. The connection is in use all the while.
func (n *Network) changeOver(ctx context.Context, conn *relay.Conn, address string, p *peer) {
	r := &relayedConn{server: NameIn(address), began: time.Now()}
	n.mu.Lock()
	n.relayed[r] = true
	failed := p.directFailed
	n.mu.Unlock()
	defer func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.relayed, r)
	}()

	_ = retry.Sleep(ctx, retryDirect-time.Since(failed))
	pauses := retry.Backoff{Min: 20 * time.Millisecond, Max: retryDirect, Factor: 1.5, Jitter: 0.2}
	for pauses.Wait(ctx) == nil {
		next, err := n.dialByKey(ctx, r.server, conn.ID())
		if err == nil {
			next.silent = func(err error) { n.noteFallback(address, p, err) }
			conn.Move(next)
			n.options.Logger.Info("connected to an instance directly", "server", r.server)
			return
		}

		if r.problem == "" && time.Since(r.began) > reportAfter && ctx.Err() == nil && !errors.Is(err, ErrOnlyRelay) {
			n.noteFallback(address, p, err)
			n.mu.Lock()
			r.problem = err.Error()
			n.mu.Unlock()
		}
	}
}
