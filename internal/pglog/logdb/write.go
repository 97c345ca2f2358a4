package logdb

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

const begin = "BEGIN ISOLATION LEVEL READ COMMITTED"

// settings returns the statements that replace the timeouts of the role and the database. The scope
// is SESSION or LOCAL.
func settings(scope string) []string {
	return []string{"SET " + scope + " statement_timeout = '60s'", "SET " + scope + " lock_timeout = '10s'"}
}

// volatileSettings adds that commits don't wait. Even a write to an unlogged table would wait for the
// standby if its transaction has happened to prune a page of another table. Those tables look empty
// to the planner, even while they are full of dead rows.
func volatileSettings(scope string) []string {
	all := settings(scope)
	for _, setting := range []string{"synchronous_commit = off", "enable_seqscan = off", "plan_cache_mode = force_generic_plan"} {
		all = append(all, "SET "+scope+" "+setting)
	}
	return all
}

// Durable runs a batch in one round trip and one READ COMMITTED transaction. Its callbacks get the
// results, and can't prevent the commit. Without an error, what the batch has written is on the disk
// and on the synchronous standbys. After any error, the outcome is unknown.
func (db *DB) Durable(ctx context.Context, batch *pgx.Batch) error {
	var first []string
	if !db.direct.Load() {
		first = settings("LOCAL")
	}
	first = append(first, db.SQL("SELECT {schema}.require_durability()"))
	return db.send(ctx, db.pool, inTransaction(first, batch))
}

// Volatile is like [DB.Durable] for unlogged tables. It uses the urgent connections, and never waits
// for the disk or a standby.
func (db *DB) Volatile(ctx context.Context, batch *pgx.Batch) error {
	if !db.direct.Load() {
		batch = inTransaction(volatileSettings("LOCAL"), batch)
	}
	return db.send(ctx, db.urgent, batch)
}

// inTransaction returns a transaction that runs some statements, and then a batch.
func inTransaction(first []string, batch *pgx.Batch) *pgx.Batch {
	whole := &pgx.Batch{}
	for _, statement := range slices.Insert(first, 0, begin) {
		whole.Queue(statement)
	}
	whole.QueuedQueries = append(whole.QueuedQueries, batch.QueuedQueries...)
	whole.Queue("COMMIT")
	return whole
}

func (db *DB) send(ctx context.Context, pool *pgxpool.Pool, batch *pgx.Batch) error {
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return pgdial.OneLine(err)
	}
	defer conn.Release()
	session := conn.Conn().PgConn()
	delete(session.CustomData(), unreplicatedKey)
	slow := time.AfterFunc(frozenAfter, db.endFrozenWriters)
	err = conn.SendBatch(ctx, batch).Close()
	slow.Stop()
	if session.TxStatus() == 'E' {
		_, _ = conn.Exec(ctx, "ROLLBACK") // if it fails, the pool closes the connection
	}
	if session.CustomData()[unreplicatedKey] != nil {
		return errUnreplicated
	}
	return err
}

const (
	frozenAfter = time.Second     // how long a write waits before it searches for frozen writers
	searchEvery = 5 * time.Second // so that the searches don't add to an overload
	searchMax   = 3 * time.Second
)

// endFrozenWriters ends this role's sessions that block a write of the log, and wait for the rest of
// such a write themselves. Their process froze, or lost its network, just before it had sent the commit.
// No timeout of the server applies in the middle of a batch. Close waits for this statement.
func (db *DB) endFrozenWriters() {
	const query = `WITH writers AS (
			SELECT * FROM pg_stat_activity WHERE datname = current_database() AND usename = session_user
			AND state = 'active' AND query ~ '^(COMMIT$|SELECT ([*] FROM )?{schema}[.])')
		SELECT pg_terminate_backend(pid) FROM writers WHERE wait_event = 'ClientRead' AND query_start < now() - interval '0.5 s'
		AND pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM writers WHERE wait_event_type = 'Lock' AND query <> 'COMMIT')`
	period := time.Now().UnixNano() / int64(searchEvery)
	if db.searched.Swap(period) == period {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), searchMax)
	defer cancel()
	ended, _ := db.urgent.Exec(ctx, db.SQL(query)) // a later slow write tries again
	if ended.RowsAffected() > 0 {
		db.logger.Warn("ended the database session of a frozen process, which held a lock of the log", "database", db.address)
	}
}

const unreplicatedKey = "waltz.unreplicated"

// noteUnreplicated marks a connection whose wait for the standby was canceled. PostgreSQL reports
// such a commit as a success, with a warning that has no code of its own.
func noteUnreplicated(conn *pgconn.PgConn, notice *pgconn.Notice) {
	if notice.SeverityUnlocalized == "WARNING" && notice.File == "syncrep.c" {
		conn.CustomData()[unreplicatedKey] = true
	}
}
