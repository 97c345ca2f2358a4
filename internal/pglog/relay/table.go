package relay

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/pglog/logdb"
)

// emptySnapshot is a pg_snapshot in which no transaction is visible.
const emptySnapshot = "1:1:"

// abandonedAfter is the age of a row whose connections have long timed out.
const abandonedAfter = 10 * time.Minute

var errRestarted = errors.New("the database has restarted or failed over")

// rows are rows of the table, each with its recipient or its sender.
type rows struct {
	peers   []string
	packets [][]byte
}

// table is one endpoint's cursor in the table relay.
type table struct {
	db       *logdb.DB
	name     string
	query    string
	started  time.Time // when the database server started
	snapshot string    // the endpoint has taken all its rows that are visible in this pg_snapshot
}

func (t *table) open(ctx context.Context, db *logdb.DB, name string) error {
	*t = table{db: db, name: name, snapshot: emptySnapshot}
	t.query = db.SQL(`SELECT started, seen, senders, incoming FROM {schema}.relay_exchange($1::text, $2::text[], $3::bytea[], $4::timestamptz, $5::text)`)
	_, err := t.exchange(ctx, rows{})
	if errors.Is(err, errRestarted) {
		return nil
	}
	return err
}

func (t *table) exchange(ctx context.Context, out rows) (in rows, err error) {
	if len(out.peers) > 0 {
		t.db.MarkUsed()
	}
	var started time.Time
	var snapshot string
	batch := &pgx.Batch{}
	query := batch.Queue(t.query, t.name, out.peers, out.packets, t.started, t.snapshot)
	query.QueryRow(func(row pgx.Row) error { return row.Scan(&started, &snapshot, &in.peers, &in.packets) })
	if err := t.db.Volatile(ctx, batch); err != nil {
		return rows{}, err
	}
	t.started, t.snapshot = started, snapshot
	if snapshot == emptySnapshot {
		return rows{}, errRestarted
	}
	return in, nil
}

// deleteAbandoned skips locked rows, because a frozen process may be in the middle of taking its own.
func deleteAbandoned(ctx context.Context, db *logdb.DB) error {
	query := db.SQL(`DELETE FROM {schema}.relay WHERE ctid = ANY (ARRAY(
		SELECT ctid FROM {schema}.relay WHERE sent < now() - make_interval(secs => $1::float8) FOR UPDATE SKIP LOCKED))`)
	_, err := db.Pool().Exec(ctx, query, abandonedAfter.Seconds())
	return err
}
