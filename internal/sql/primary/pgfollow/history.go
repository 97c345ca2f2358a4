package pgfollow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/primary"
)

// The SQL expressions for a server's history. They need no privilege, unless a provider has revoked it, and
// Aurora has no WAL files. Timeline is null on a standby. A constant argument would fail there during planning.
const (
	System       = `(SELECT system_identifier::text FROM pg_catalog.pg_control_system())`
	SeesSystem   = `has_function_privilege(to_regproc('pg_control_system'), 'EXECUTE') IS TRUE`
	Timeline     = `('x' || left(pg_catalog.pg_walfile_name(CASE WHEN NOT pg_is_in_recovery() THEN '0/1'::pg_lsn END), 8))::bit(32)::bigint`
	SeesTimeline = `(has_function_privilege(to_regproc('pg_walfile_name'), 'EXECUTE') AND to_regproc('aurora_version') IS NULL) IS TRUE`
)

const serversMax = 64

// History is a primary's place among the physical copies of one system. It is zero if the server hides it.
type History struct {
	System   string
	Timeline int64
}

// histories remembers the primaries of an address.
type histories struct {
	mu      sync.Mutex
	servers map[string]History // by ID
	newest  map[string]int64   // timelines above 1, by system
}

// errOlder has the code of a server that is starting, so callers wait, and the driver tries the next host.
var errOlder = &pgconn.PgError{
	Severity: "FATAL", SeverityUnlocalized: "FATAL", Code: "57P03",
	Message: "this server has an older timeline than another primary of the address: to go back to it, stop the other one, and restart this process",
}

// Note remembers a history, and closes the connections to older ones. It returns an error if a newer one is known.
func (f *Follower) Note(h History) error {
	if h.System == "" || h.Timeline == 0 || !f.watcher.Enabled() {
		return nil
	}

	f.histories.mu.Lock()
	defer f.histories.mu.Unlock()
	switch newest := max(f.histories.newest[h.System], 1); {
	case h.Timeline < newest:
		f.survey.wanted.Store(true) // a name may stand for several hosts
		return errOlder
	case h.Timeline > newest:
		f.histories.newest[h.System] = h.Timeline
		for id, other := range f.histories.servers {
			if other.System == h.System && other.Timeline < h.Timeline {
				f.watcher.Leave(id)
			}
		}
	}
	return nil
}

// admit asks a server who it is, and refuses an older history.
func (f *Follower) admit(ctx context.Context, conn *pgconn.PgConn) (primary.Server, error) {
	server, h, err := f.histories.identify(ctx, conn)
	return server, cmp.Or(err, f.Note(h))
}

// identify asks each primary only once for its history, which can't change while it runs.
func (hs *histories) identify(ctx context.Context, conn *pgconn.PgConn) (primary.Server, History, error) {
	server, err := identify(ctx, conn)
	hs.mu.Lock()
	h, known := hs.servers[server.ID]
	hs.mu.Unlock()
	if err != nil || known || !server.Primary {
		return server, h, err
	}

	row, err := ask(ctx, conn, "SELECT "+SeesSystem+" AND "+SeesTimeline, 1)
	if err == nil && row[0] == "t" {
		row, err = ask(ctx, conn, "SELECT "+started+", "+System+", "+Timeline, 3)
	}
	if answer, is := errors.AsType[*pgconn.PgError](err); is && answer.Code == "57014" { // after a timeout, the next connection asks again
		_ = conn.Close(ctx)
	}
	if conn.IsClosed() {
		return server, h, err
	}
	if len(row) == 3 { // any refusal leaves the history hidden
		server.ID = row[0] // a pooler may have chosen another server
		h.System = row[1]
		h.Timeline, _ = strconv.ParseInt(row[2], 10, 64)
	}

	hs.mu.Lock()
	defer hs.mu.Unlock()
	if len(hs.servers) >= serversMax {
		clear(hs.servers)
	}
	hs.servers[server.ID] = h
	return server, h, nil
}

// Guards returns statements that fail on an older history. A pooler can change the server of an open connection.
func (f *Follower) Guards() (statements []string) {
	const guard = `DO $$ BEGIN IF %s = '%s' AND %s < %d THEN RAISE cannot_connect_now USING MESSAGE = '%s'; END IF; END $$`
	f.histories.mu.Lock()
	defer f.histories.mu.Unlock()
	for system, timeline := range f.histories.newest {
		statements = append(statements, fmt.Sprintf(guard, System, system, Timeline, timeline, errOlder.Message))
	}
	return statements
}
