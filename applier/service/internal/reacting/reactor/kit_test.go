package reactor

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

const (
	causeHeader waltz.Header = 7
	shortLease               = 100 * time.Millisecond
)

// instance is a reactor with one reaction to partition 0, and its Host.
type instance struct {
	*Reactor
	t      *testing.T
	fenced atomic.Bool // Commit returns ErrPaused
	frozen atomic.Bool // Commit never returns, as if the process had ended
	calls  atomic.Int64
	kill   func()

	takeover waltz.ID

	mu      sync.Mutex
	db      *sql.DB
	indexed waltz.ID
	keys    map[string]waltz.ID
}

// newInstance returns an instance that does not run yet. Its attempts commit an outcome if call
// succeeds. call and change may be nil.
func newInstance(t *testing.T, log *waltz.Client, call func(context.Context, *Attempt) error, change func(*Options)) *instance {
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "keys.db"))
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1)
	_, err = db.Exec(`PRAGMA synchronous = OFF;
		CREATE TABLE waltz_high_water_marks (name, version, "partition", number, high_water_mark DEFAULT -1, epoch DEFAULT 0,
			open_letters DEFAULT 0, applied DEFAULT 0, skipped DEFAULT 0, state DEFAULT '', last_error_code DEFAULT '', log_id DEFAULT '');
		INSERT INTO waltz_high_water_marks (name, version, "partition", number) VALUES ('test', 1, 0, 1);
		CREATE TABLE waltz_keys (number, business_key, transaction_id, PRIMARY KEY (number, business_key))`)
	require.NoError(t, err)

	in := &instance{t: t, db: db, takeover: waltz.None, indexed: waltz.None, keys: map[string]waltz.ID{}}
	run := func(ctx context.Context, a *Attempt) error {
		in.calls.Add(1)
		if call != nil {
			if err := a.Limit(ctx, func(ctx context.Context) error { return call(ctx, a) }); err != nil {
				return err
			}
		}
		_, _, err := in.Commit(ctx, a.Partition, a.DoneKey(), a.Record(reaction.Done))
		return err
	}
	o := Options{
		Service: "test", Log: log, Host: in, Lease: time.Hour, Now: time.Now, LookEvery: 5 * time.Millisecond,
		Logger: slog.New(slog.DiscardHandler),
		Reactions: []Reaction{{
			Name: "mail", Header: causeHeader, Run: run,
			Timeout: time.Hour, Attempts: 1, BackoffMin: time.Hour, BackoffMax: time.Hour, Concurrency: 4,
		}},
	}
	if change != nil {
		change(&o)
	}
	in.Reactor = New(t.Context(), o)
	in.Serve()
	return in
}

// beginEarly lets a new reaction begin before the first transaction, so that its causes may precede the start.
func (in *instance) beginEarly() { in.partitions[0].chooseStart(waltz.None) }

// start runs the instance until it is killed or the test ends.
func (in *instance) start() *instance {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(in.t, in.Run(ctx, ctx, time.Minute)) })
	in.kill = func() {
		cancel()
		running.Wait()
	}
	in.t.Cleanup(in.kill)
	require.NoError(in.t, in.Started(in.t.Context(), 0, nil))
	return in
}

func (in *instance) Commit(ctx context.Context, p waltz.Partition, key string, r *reaction.Record) (waltz.ID, bool, error) {
	for !in.fenced.Load() {
		if in.frozen.Load() {
			<-ctx.Done()
		}
		end, err := in.Log.HighWaterMark(ctx, p)
		if err == nil {
			err = in.WaitFor(ctx, p, end)
		}
		if err != nil {
			return waltz.None, false, err
		}
		in.mu.Lock()
		id, already := in.keys[key]
		in.mu.Unlock()
		if already {
			return id, true, nil
		}
		id, err = in.Log.Append(ctx, p, waltz.Transaction{Header: reaction.Header, Data: r.Data(), Key: key, Unseen: end + 1})
		if err == nil {
			return id, false, nil
		}
	}
	return waltz.None, false, ErrPaused
}

func (*instance) Horizon(waltz.Partition) *horizon.Record { return nil }

func (*instance) Expired(context.Context, reaction.Lane, waltz.ID) (waltz.ID, error) {
	return waltz.None, nil
}

func (in *instance) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if id <= in.indexed {
		return nil
	}
	for c, err := range in.Log.Read(ctx, p, in.indexed+1, id) {
		if err == nil && c.Key != "" {
			in.keys[c.Key] = c.ID
			_, err = in.db.Exec(`INSERT INTO waltz_keys VALUES (1, ?, ?)`, c.Key, int64(c.ID))
		}
		if err != nil {
			return err
		}
		in.indexed = c.ID
	}
	_, err := in.db.Exec(`UPDATE waltz_high_water_marks SET high_water_mark = ?`, int64(id))
	return err
}

func (in *instance) Confirm(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	return in.WaitFor(ctx, p, id)
}

func (in *instance) Index(ctx context.Context, read func(context.Context, *reaction.Index) error) error {
	end, err := in.Log.HighWaterMark(ctx, 0)
	if err == nil {
		err = in.WaitFor(ctx, 0, end)
	}
	if err != nil {
		return err
	}
	x, err := reaction.OpenIndex(ctx, sqltable.Standard(in.db), sqldialect.SQLite, in.Service)
	if err != nil {
		return err
	}
	return read(ctx, x)
}

func (in *instance) Takeover(waltz.Partition) waltz.ID { return in.takeover }

func (*instance) Lacks(string) {}

func (*instance) CheckMoves(context.Context, *reaction.Index, waltz.Partition) error { return nil }

func (*instance) StoreFailure(context.Context, reaction.Task, *reaction.Failure) error { return nil }

// cause commits a cause.
func cause(t *testing.T, log *waltz.Client) waltz.ID {
	id, err := log.Append(t.Context(), 0, waltz.Transaction{Header: causeHeader})
	require.NoError(t, err)
	return id
}

// records returns the log's records of one step.
func records(t *testing.T, log *waltz.Client, step reaction.Step) (all []reaction.Record) {
	end, err := log.HighWaterMark(t.Context(), 0)
	require.NoError(t, err)
	for c, err := range log.Read(t.Context(), 0, 0, end) {
		require.NoError(t, err)
		if r, _ := reaction.Parse(c.Data); r.Step == step {
			all = append(all, r)
		}
	}
	return all
}

// owner returns the instance that the last claim names.
func owner(t *testing.T, log *waltz.Client) string {
	all := records(t, log, reaction.Claimed)
	return all[len(all)-1].Claim.Owner
}

func soon(t *testing.T, what string, is func() bool) {
	t.Helper()
	require.Eventually(t, is, time.Minute, 5*time.Millisecond, what)
}

// awaitRecords waits for a number of records of one step.
func awaitRecords(t *testing.T, log *waltz.Client, step reaction.Step, n int) []reaction.Record {
	t.Helper()
	soon(t, "records of the step "+string(step), func() bool { return len(records(t, log, step)) >= n })
	all := records(t, log, step)
	require.Len(t, all, n)
	return all
}
