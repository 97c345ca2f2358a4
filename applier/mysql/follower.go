package mysql

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/primary"
)

// watch starts a watcher that makes the connections of pools follow the primary. The caller closes it.
func (a *address) watch(writing bool) *primary.Watcher {
	return primary.Watch(primary.Options{Probe: a.probe, Period: a.checkPeriod, Writes: writing, Address: a.text, Logger: a.log})
}

// probe implements [primary.Options.Probe].
func (a *address) probe(ctx context.Context) (primary.Server, error) {
	ctx, release := grace.Context(ctx)
	defer release()
	ctx, cancel := context.WithTimeout(ctx, a.config.Timeout)
	defer cancel()
	conn, err := dial(ctx, a.config)
	if err != nil {
		return primary.Server{}, err
	}
	defer func() { _ = conn.Close() }() // the answer is valid anyway
	return identify(ctx, conn)
}

// track hands a new connection to a watcher. If the server refuses to say who it is, the connection
// works without the watcher.
func track(ctx context.Context, w *primary.Watcher, conn *link) error {
	if !w.Enabled() {
		return nil
	}
	s, err := identify(ctx, conn)
	switch {
	case err == nil:
		conn.tracked = w.Track(conn.interrupt, conn.closed)
		conn.tracked.Identify(s)
	case !conn.IsValid():
		return err
	}
	return nil
}

// identity needs no privilege. A server that takes over the disk of another one may have all its
// settings, so the second of its start is part of the identity. That is exact, because both
// UNIX_TIMESTAMP and the uptime count to the start of the statement.
const identity = "SELECT @@hostname, @@port, @@server_id, CAST(UNIX_TIMESTAMP() - variable_value AS SIGNED), " +
	"CONCAT(@@read_only) IN ('0', 'OFF') AND NOT @@innodb_read_only " +
	"FROM %s WHERE variable_name = 'Uptime' LIMIT 1"

// identify asks a server who it is.
func identify(ctx context.Context, conn *link) (primary.Server, error) {
	got, err := ask(ctx, conn, fmt.Sprintf(identity, conn.facts.statusTable()))
	if err != nil {
		return primary.Server{}, err
	}
	id := fmt.Sprintf("%s:%s, server_id %s, started %s", got[0], got[1], got[2], got[3])
	return primary.Server{ID: id, Primary: got[4] == "1"}, nil
}
