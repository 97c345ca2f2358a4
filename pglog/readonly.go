package pglog

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/metadata"
)

// writableEvery is how often an instance tries whether its read-only database takes writes again.
const writableEvery = 500 * time.Millisecond

// openAsReader opens a log for [Options.OrReadOnly].
func openAsReader(ctx context.Context, u *url.URL, o Options) (*Log, error) {
	o.ReadOnly = true
	o.Replicated = true // tables must not get what a failover would lose
	l, err := open(ctx, u, o)
	if err != nil {
		return nil, fmt.Errorf("%w (to append, the role also needs INSERT, UPDATE and DELETE)", err)
	}

	l.options.Logger.Info("the role may only read the log, so this process appends nothing, and does not serve the log", "database", l.db.Address())
	return l, nil
}

// startReader starts the one node of [Options.ReadOnly].
func (l *Log) startReader(ctx context.Context) error {
	standby, err := l.db.CheckWhole(ctx)
	if err != nil {
		return err
	}
	if standby {
		l.options.Logger.Warn("the log's database is a standby, so what it shows may be old", "database", l.db.Address())
	}
	if standby && l.options.Replicated {
		l.options.Logger.Warn("a copy from a standby may lack the last write batch of each partition, however old it is: for a whole copy, use the primary")
	}

	if err := l.startNode(ctx, true); err != nil {
		return err
	}
	return l.node.Load().server.Ready(ctx)
}

// readUntilWritable replaces the node by a read-only one while the database refuses writes, because leases,
// store sessions and the relay all need them. The caller starts the next node.
func (l *Log) readUntilWritable(ctx context.Context) {
	if l.options.Guest || !l.db.RefusesWrites(ctx, false) {
		return
	}
	l.options.Logger.Warn("the log's database is read-only, so appends wait", "database", l.db.Address())
	_ = l.stopNode(0) // clients send again what was in flight

	for refuses := true; refuses && ctx.Err() == nil; refuses = l.db.RefusesWrites(ctx, true) {
		if l.node.Load() == nil {
			_ = l.startNode(ctx, true) // the leases report a database that does not answer
		}
		_ = retry.Sleep(ctx, writableEvery)
	}
	_ = l.stopNode(0)
}

// archiveLookMax limits the look at whether a reader can reach the archive.
const archiveLookMax = 3 * time.Second

// orGuest replaces a reader by a guest, if only a running instance can read the log's trimmed transactions.
func (l *Log) orGuest(ctx context.Context, u *url.URL) *Log {
	if !l.lacksArchive(ctx) {
		return l
	}
	if servers, _ := metadata.ListServers(ctx, l.metadata); len(servers) == 0 { // a copy of the database has none
		return l
	}

	o := l.options
	o.ReadOnly = false
	guest, err := open(ctx, u, o)
	if err != nil { // the role may only read, which is enough for the other transactions
		return l
	}

	_ = l.close() // it has only read
	return guest
}

func (l *Log) lacksArchive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, archiveLookMax)
	defer cancel()

	r, _, _ := metadata.LoadRetention(ctx, l.metadata) // later reads report the error
	if r.Archive == "" {
		return false
	}
	trimmed, _ := l.db.Pool().Exec(ctx, l.db.SQL("SELECT FROM {schema}.heads WHERE start_id > 0"))
	if trimmed.RowsAffected() == 0 {
		return false
	}

	store, err := l.options.Server.OpenArchive(r.Archive)
	if err == nil {
		_, err = store.Get(ctx, archive.HeadName)
	}
	return err != nil
}
