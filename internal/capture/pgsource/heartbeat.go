package pgsource

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/capture"
)

// Heartbeat is what a capturer says about itself. It is a comment in the last query of a connection, where
// the same role finds it in pg_stat_activity. So it needs no table and no privilege, and writes no WAL.
type Heartbeat struct {
	Release string        `json:"release"` // of Waltz
	Standby bool          `json:"standby,omitempty"`
	Behind  bool          `json:"behind,omitempty"` // the log lacks what the source had a minute ago
	Problem string        `json:"problem,omitempty"`
	Age     time.Duration `json:"-"` // by the source's clock
}

// heartbeatBytesMax fits into the default of track_activity_query_size.
const heartbeatBytesMax = 900

const beatSQL = `
SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint, CASE
	WHEN a.wait_event = 'WaitForStandbyConfirmation' THEN format(
		'the source waits for the standbys in synchronized_standby_slots (%s): start them, or remove them from that setting',
		current_setting('synchronized_standby_slots', true))
	WHEN a.wait_event_type = 'Lock' THEN format('the source waits for the transactions of its processes %s: end them', pg_blocking_pids(a.pid))
	WHEN EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep') THEN 'commits wait for a standby in synchronous_standby_names: start it'
	ELSE '' END
FROM (SELECT) one LEFT JOIN pg_replication_slots s ON s.slot_name = $1 LEFT JOIN pg_stat_activity a ON a.pid = s.active_pid`

func (s *Source) heartbeatPrefix() string { return "/* heartbeat of " + s.object + " " }

// Beat leaves a heartbeat, which lasts until the connection's next query. It returns the end of the
// source's WAL, and what holds up the stream, or "" if PostgreSQL does not tell.
func (c *Conn) Beat(ctx context.Context, h Heartbeat) (flushed capture.LSN, obstacle string, err error) {
	for {
		encoded, _ := json.Marshal(h)                              // these types can't fail
		text := strings.ReplaceAll(string(encoded), "*", `\u002a`) // nothing may begin or end a comment
		if len(text) <= heartbeatBytesMax || h.Problem == "" {
			query := c.source.heartbeatPrefix() + text + " */" + beatSQL
			err = c.QueryRow(ctx, query, pgx.QueryExecModeExec, c.source.object).Scan((*uint64)(&flushed), &obstacle)
			return flushed, obstacle, err
		}
		h.Problem = strings.ToValidUTF8(h.Problem[:len(h.Problem)*3/4], "")
	}
}

// Heartbeats returns those of the capturers that are connected with the same role, the latest first.
func (c *Conn) Heartbeats(ctx context.Context) (all []Heartbeat, err error) {
	const query = `SELECT substr(query, length($1) + 1), now() - query_start FROM pg_stat_activity
		WHERE usename = session_user AND starts_with(query, $1) ORDER BY query_start DESC`
	var text string
	var age time.Duration
	rows, _ := c.Query(ctx, query, c.source.heartbeatPrefix()) // the rows have the error
	_, err = pgx.ForEachRow(rows, []any{&text, &age}, func() error {
		h := Heartbeat{Age: age}
		if json.NewDecoder(strings.NewReader(text)).Decode(&h) == nil { // the source may have cut it off
			all = append(all, h)
		}
		return nil
	})
	return all, err
}
