package pgsource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/capture"
)

// Heartbeat is what a capturer says about itself. It is a comment in the last query of a connection, where
// the same role and pg_read_all_stats find it in pg_stat_activity. So it needs no table, and writes no WAL.
type Heartbeat struct {
	Release string        `json:"release"` // of Waltz
	Standby bool          `json:"standby,omitempty"`
	Behind  bool          `json:"behind,omitempty"` // the log lacks what the source had a minute ago
	Strays  []Stray       `json:"strays,omitempty"`
	Problem string        `json:"problem,omitempty"` // last, because the source may cut it off
	Age     time.Duration `json:"-"`                 // by the source's clock
}

// spareMin is the number of connections that a heartbeat leaves for copies and commands.
const spareMin = 3

// ErrCrowded means that the connection of a heartbeat must be closed.
var ErrCrowded = errors.New("the source has too few connections left")

const beatSQL = `
SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint, CASE
	WHEN a.wait_event = 'WaitForStandbyConfirmation' THEN format(
		'the source waits for the standbys in synchronized_standby_slots (%s): start them, or remove them from that setting',
		current_setting('synchronized_standby_slots', true))
	WHEN a.wait_event_type = 'Lock' THEN format('the source waits for the transactions of its processes %s: end them', pg_blocking_pids(a.pid))
	WHEN EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '10 s')
		THEN 'commits wait for a standby in synchronous_standby_names: start it'
	ELSE '' END,
	(SELECT least(
		current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
			- coalesce(current_setting('reserved_connections', true)::int, 0) - count(datid),
		(SELECT nullif(datconnlimit, -1) FROM pg_database WHERE datname = current_database()) - count(*) FILTER (WHERE datname = current_database()),
		(SELECT nullif(rolconnlimit, -1) FROM pg_roles WHERE rolname = session_user) - count(*) FILTER (WHERE usename = session_user)
	) FROM pg_stat_activity)
FROM (SELECT) one LEFT JOIN pg_replication_slots s ON s.slot_name = $1 LEFT JOIN pg_stat_activity a ON a.pid = s.active_pid`

func (s *Source) heartbeatPrefix() string { return "/* heartbeat of " + s.object + " " }

// Beat leaves a heartbeat, which lasts until the connection's next query. It returns the end of the
// source's WAL, and what holds up the stream, or "" if PostgreSQL does not tell.
func (c *Conn) Beat(ctx context.Context, h Heartbeat) (flushed capture.LSN, obstacle string, err error) {
	h.Problem = fmt.Sprintf("%.1000s", h.Problem)
	encoded, _ := json.Marshal(h)                              // these types can't fail
	text := strings.ReplaceAll(string(encoded), "*", `\u002a`) // nothing may begin or end a comment
	query := c.source.heartbeatPrefix() + text + " */" + beatSQL
	var spare int
	err = c.QueryRow(ctx, query, pgx.QueryExecModeExec, c.source.object).Scan((*uint64)(&flushed), &obstacle, &spare)
	if err == nil && spare < spareMin {
		err = ErrCrowded
	}
	return flushed, obstacle, err
}

// Heartbeats returns the latest first. It believes only this role and those that are reading a slot.
func (c *Conn) Heartbeats(ctx context.Context) (all []Heartbeat, err error) {
	const query = `SELECT substr(query, length($1) + 1), now() - query_start FROM pg_stat_activity
		WHERE datname = current_database() AND starts_with(query, $1) AND usename IN (
			SELECT session_user UNION SELECT usename FROM pg_stat_activity JOIN pg_replication_slots ON pid = active_pid)
		ORDER BY query_start DESC`
	var text string
	var age time.Duration
	rows, _ := c.Query(ctx, query, c.source.heartbeatPrefix()) // the rows have the error
	_, err = pgx.ForEachRow(rows, []any{&text, &age}, func() error {
		h := Heartbeat{Age: age}
		// track_activity_query_size may have cut the problem off, even within an escape sequence.
		for cut := range min(len(text), len(`\u002a`)) {
			if json.NewDecoder(strings.NewReader(text[:len(text)-cut]+`"}`)).Decode(&h) == nil {
				all = append(all, h)
				break
			}
		}
		return nil
	})
	return all, err
}
