package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
)

const (
	insertRow = `INSERT INTO {schema}.relay (recipient, sender, packets) VALUES ($1, $2, $3)`
	// selectRows looks only at the transactions that were invisible in the last snapshot. So it passes no dead rows,
	// and senders need no lock. Its row with the ID 0 has the new snapshot, and the time at which the server started.
	selectRows = `SELECT '0'::xid8, pg_current_snapshot()::text, pg_postmaster_start_time(), NULL::bytea
		UNION ALL SELECT xact, sender, sent, packets FROM {schema}.relay WHERE recipient = $1 AND xact >= $2::xid8
		UNION ALL SELECT xact, sender, sent, packets FROM {schema}.relay WHERE recipient = $1 AND xact = ANY ($3::xid8[])`
	// deleteRows names the times, too, because IDs are used again after a failover.
	deleteRows = `DELETE FROM {schema}.relay WHERE recipient = $1 AND xact = ANY ($2::xid8[]) AND sent = ANY ($3::timestamptz[])`
)

const (
	// readRowsMax is how many rows are read before they are deleted together.
	readRowsMax = 64
	// abandonedAfter is the age of a row whose connections have long timed out.
	abandonedAfter = 10 * time.Minute

	tooManyConnections = "53300"
	connectPause       = 10 * time.Millisecond
)

var errRestarted = errors.New("the database has restarted or failed over")

type row struct {
	xact    uint64
	sender  string
	sent    time.Time
	packets []byte
}

// snapshot says which transactions were invisible to a statement.
type snapshot struct {
	next    uint64 // and all later ones
	running []uint64
}

// parseSnapshot reads the text of a pg_snapshot, such as 10:20:10,14.
func parseSnapshot(text string) (snapshot, error) {
	var ids []uint64
	for field := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ':' || r == ',' }) {
		id, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return snapshot{}, err
		}
		ids = append(ids, id)
	}
	if len(ids) < 2 {
		return snapshot{}, fmt.Errorf("the snapshot %q is malformed", text)
	}
	return snapshot{next: ids[1], running: ids[2:]}, nil
}

// table is one endpoint's cursor in the table relay.
type table struct {
	db            *logdb.DB
	name          string
	insert, query string
	started       time.Time // when the database server started
	seen          snapshot  // the endpoint has read all its rows that were visible
	readIDs       []uint64  // of the rows that were read, but not deleted
	readTimes     []time.Time
}

func (t *table) open(ctx context.Context, db *logdb.DB, name string) error {
	*t = table{db: db, name: name, insert: db.SQL(insertRow), query: db.SQL(selectRows)}
	_, err := t.exchange(ctx, nil)
	if errors.Is(err, errRestarted) {
		return nil
	}
	return err
}

// exchange writes packets for their recipients, and returns the endpoint's new rows, in the order of each sender.
func (t *table) exchange(ctx context.Context, out map[string][]byte) ([]row, error) {
	deletes := len(t.readIDs) >= readRowsMax || t.seen.next == 0 // from 0, they would be read again
	in, err := t.roundTrip(ctx, out, deletes)
	for lacksConnection(err) && retry.Sleep(ctx, connectPause) == nil {
		in, err = t.roundTrip(ctx, out, deletes) // nothing was sent, and the pool's other connection is free soon
	}
	if err != nil {
		return nil, err
	}
	if deletes {
		t.readIDs, t.readTimes = nil, nil
	}
	slices.SortFunc(in, func(a, b row) int { return cmp.Compare(a.xact, b.xact) })
	server, in := in[0], in[1:]
	latest, err := parseSnapshot(server.sender)
	if err != nil {
		return nil, err
	}
	if !server.sent.Equal(t.started) || latest.next < t.seen.next {
		t.started, t.seen = server.sent, snapshot{}
		return nil, errRestarted
	}
	t.seen = latest
	for _, r := range in {
		t.readIDs = append(t.readIDs, r.xact)
		t.readTimes = append(t.readTimes, r.sent)
	}
	return in, nil
}

func (t *table) roundTrip(ctx context.Context, out map[string][]byte, deletes bool) (in []row, err error) {
	batch := &pgx.Batch{}
	if deletes {
		batch.Queue(t.db.SQL(deleteRows), t.name, t.readIDs, t.readTimes)
	}
	batch.Queue(t.query, t.name, t.seen.next, t.seen.running).Query(func(rows pgx.Rows) (err error) {
		in, err = pgx.CollectRows(rows, func(from pgx.CollectableRow) (r row, err error) {
			err = from.Scan(&r.xact, &r.sender, &r.sent, &r.packets)
			return r, err
		})
		return err
	})
	for recipient, packets := range out {
		batch.Queue(t.insert, recipient, t.name, packets)
	}
	err = t.db.Volatile(ctx, batch)
	return in, err
}

func lacksConnection(err error) bool {
	answer, is := errors.AsType[*pgconn.PgError](err)
	return is && answer.Code == tooManyConnections
}

// deleteAbandoned skips locked rows, because a frozen process may be in the middle of deleting its own.
func deleteAbandoned(ctx context.Context, db *logdb.DB) error {
	query := db.SQL(`DELETE FROM {schema}.relay WHERE ctid = ANY (ARRAY(
		SELECT ctid FROM {schema}.relay WHERE sent < now() - make_interval(secs => $1::float8) FOR UPDATE SKIP LOCKED))`)
	_, err := db.Pool().Exec(ctx, query, abandonedAfter.Seconds())
	return err
}
