package pgdial

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// Times after which a connection to a dead machine ends. A statement has no deadline,
// because a batch may take long. If it hangs in the server, the server's own limits
// end it. If the whole server hangs, the statement ends when the address moves: see [Follow].
const (
	connectTimeout = 10 * time.Second // connect_timeout in an address replaces it
	silence        = time.Minute      // longest time without a sign of life from the other machine
)

// listedTimeout is the connectTimeout for each of several hosts. While the first one hangs, the first
// connection of each pool waits that long, and a read of the gateway has only 10 seconds.
const listedTimeout = 3 * time.Second

// ConnectTimeout returns the default timeout for each host of a configuration.
func ConnectTimeout(c *pgconn.Config) time.Duration {
	if SeveralHosts(c) {
		return listedTimeout
	}
	return connectTimeout
}

// SeveralHosts reports whether a configuration lists more than one server.
func SeveralHosts(c *pgconn.Config) bool {
	// The fallbacks also have the first host without TLS.
	return slices.ContainsFunc(c.Fallbacks, func(other *pgconn.FallbackConfig) bool { return other.Host != c.Host || other.Port != c.Port })
}

// KeepAlive returns how a silent connection is probed, unless the address says otherwise.
func KeepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: silence / 4, Interval: silence / 4, Count: 3}
}

// Watched returns a dial function whose TCP connections notice that the other machine is
// dead.
func Watched(dial pgconn.DialFunc, probes net.KeepAliveConfig) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		tcp, is := conn.(*net.TCPConn)
		if err != nil || !is {
			return conn, err
		}
		err = errors.Join(
			tcp.SetKeepAliveConfig(probes),
			limitUnanswered(tcp),
		)
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return conn, nil
	}
}
