package pgmeta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/metadata"
)

// answerMax is how long a statement on leases may take, unless their term is longer. The next one
// then gets a new connection.
const answerMax = 3 * time.Second

// The term of a lease follows the last pollsKept polls, up to termMax.
const (
	pollsKept = 9
	termMax   = 20 * time.Second
)

// leases keeps a store's announced keys alive, and passes what it sees to the watches.
type leases struct {
	db      *logdb.DB
	watches *watches
	period  time.Duration
	termMin time.Duration
	holder  int64

	distance distance

	turn  *semaphore.Weighted // guards the rest, also during a statement
	held  map[string]lease    // nil after run has ended
	last  news                // the last change of a durable key
	polls []time.Time         // when the last ones ended
	live  []news              // the leases of the last poll; nil if it has failed
	hurry time.Duration       // the next pause, while it is below the period
}

type lease struct {
	value []byte
	lost  chan struct{}
}

// news is a row of metadata_poll: a change of a durable key, or a live lease.
type news struct {
	Key     string
	Version metadata.Version
	Number  int64 // of a change; negative for a lease
	Holder  int64
}

func newLeases(db *logdb.DB, w *watches, period, term time.Duration) *leases {
	return &leases{
		db: db, watches: w, period: period, hurry: period, termMin: term, holder: int64(newVersion()),
		turn: semaphore.NewWeighted(1), held: map[string]lease{}, last: news{Number: -1},
	}
}

func (l *leases) announce(ctx context.Context, key string, value []byte, version metadata.Version) (<-chan struct{}, error) {
	if err := l.turn.Acquire(ctx, 1); err != nil {
		return nil, context.Cause(ctx)
	}
	defer l.turn.Release(1)
	if l.held == nil {
		return nil, metadata.ErrClosed
	}
	if err := l.writeLocked(ctx, key, value, version); err != nil {
		return nil, err
	}
	lost := l.held[key].lost
	if lost == nil {
		lost = make(chan struct{})
	}
	l.held[key] = lease{slices.Clone(value), lost}
	return lost, nil
}

func (l *leases) writeLocked(ctx context.Context, key string, value []byte, version metadata.Version) error {
	ctx, cancel := context.WithTimeout(ctx, max(answerMax, l.termLocked()))
	defer cancel()

	statement := l.db.SQL("SELECT {schema}.metadata_announce($1, $2, $3, $4, $5, $6)")
	err := change(ctx, l.db.Volatile, l.db.PinnedBatch(), statement, key, value, version, newVersion(), l.holder, l.termLocked())
	if err == nil {
		l.watches.signal(key)
	}
	return err
}

// run polls until ctx ends, and then gives up the leases.
func (l *leases) run(ctx context.Context) {
	defer l.release(context.WithoutCancel(ctx))
	job := retry.Job{Name: "reach the log's metadata in " + l.db.Address(), Logger: l.db.Logger(), Pauses: retry.Backoff{Min: l.period / 4, Max: l.period}}
	pause := l.period / 4
	for retry.Sleep(ctx, pause) == nil && l.turn.Acquire(ctx, 1) == nil {
		var err error
		pause, err = l.refreshLocked(ctx)
		l.turn.Release(1)
		if err != nil && ctx.Err() == nil {
			pause = job.Failed(ctx, err)
		} else {
			job.Reset()
		}
	}
}

// refreshLocked polls once. It returns the pause until the next poll, which is shorter before an expiry.
func (l *leases) refreshLocked(ctx context.Context) (time.Duration, error) {
	pause := l.period
	if len(l.held) == 0 && l.watches.empty() {
		return pause, nil
	}
	began := time.Now()
	all, expiry, err := l.pollLocked(ctx, l.termLocked())
	l.polls = append(l.polls, time.Now())
	l.polls = l.polls[max(len(l.polls)-pollsKept, 0):]
	l.live = nil
	if err != nil {
		return pause, err
	}
	l.distance.add(time.Since(began))

	live := versions{}
	holders := map[string]int64{}
	for _, n := range all {
		if n.Number >= 0 {
			l.last = n
			l.watches.signal(n.Key)
			continue
		}
		live[n.Key] = n.Version
		holders[n.Key] = n.Holder
		l.live = append(l.live, n)
	}

	if l.watches.notePoll(live) {
		l.hurry = l.period / 16 // a new assignment and new connections are about to follow
	}
	pause = min(l.hurry, expiry)
	l.hurry = min(l.hurry*3/2, l.period)

	for key, own := range l.held {
		switch holders[key] {
		case l.holder:
		case 0: // it has expired, or the database has crashed
			err = errors.Join(err, l.writeLocked(ctx, key, own.value, metadata.Absent))
		default:
			close(own.lost)
			delete(l.held, key)
		}
	}
	return pause, err
}

// termLocked returns how long a lease lasts. It grows while the process or the database is overloaded,
// or the partitions would move without end. One long pause, as after a freeze, does not count.
func (l *leases) termLocked() time.Duration {
	var longest, second time.Duration
	for i := 1; i < len(l.polls); i++ {
		pause := l.polls[i].Sub(l.polls[i-1])
		second = max(second, min(pause, longest))
		longest = max(longest, pause)
	}
	return max(l.termMin, min(3*second, termMax))
}

// pollQuery returns the rows of metadata_poll only if they differ from the known leases. Versions are random, so their XOR tells.
const pollQuery = `SELECT CASE WHEN bit_xor(version) <> @known OR max(number) >= 0 THEN json_agg(p ORDER BY number) END,
	min(remaining) FILTER (WHERE number < 0), %s
	FROM {schema}.metadata_poll(@holder, @term, @number, @version) p, set_config('synchronous_commit', 'off', true)`

// pollLocked renews the leases for a term. Without leases it only reads. It also returns the time until the first lease expires.
func (l *leases) pollLocked(ctx context.Context, term time.Duration) (all []news, expiry time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, max(answerMax, term))
	defer cancel()

	var holder, known int64
	if len(l.held) > 0 {
		holder = l.holder
	}
	for _, n := range l.live {
		known ^= int64(n.Version)
	}
	args := pgx.NamedArgs{"known": known, "holder": holder, "term": term, "number": l.last.Number, "version": l.last.Version}
	alarm := cmp.Or(l.db.Alarm.Load(), &logdb.Alarm{Condition: "false", Ring: func() {}})
	maps.Copy(args, alarm.Args)

	statement := fmt.Sprintf(pollQuery, alarm.Condition)
	if renews := holder != 0 && term > 0; renews {
		statement = logdb.RecordRenewal + statement
	}

	var due bool
	batch := &pgx.Batch{}
	query := batch.Queue(l.db.SQL(statement), args)
	query.QueryRow(func(row pgx.Row) error { return row.Scan(&all, &expiry, &due) })
	if err = l.db.Poll(ctx, batch); due || err != nil {
		alarm.Ring()
	}

	if len(all) == 0 {
		all = l.live
	}
	return all, expiry, err
}

// release removes the announced keys.
func (l *leases) release(ctx context.Context) {
	_ = l.turn.Acquire(ctx, 1) // ctx never ends, but the calls of a closed store do
	defer l.turn.Release(1)
	if len(l.held) > 0 {
		ctx, cancel := context.WithTimeout(ctx, l.termMin)
		defer cancel()
		_, _, _ = l.pollLocked(ctx, 0) // they expire anyway
	}
	for _, own := range l.held {
		close(own.lost)
	}
	l.held = nil
}
