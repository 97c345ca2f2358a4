package pgstorage

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
)

// Name is the name of the storage node in the metadata.
const Name = "postgresql"

// answerMax limits a statement that callers share, so that a dead connection can't stop them forever.
const answerMax = 5 * time.Second

var (
	// ErrLostCommits means that the database has less than it has acknowledged to this process.
	ErrLostCommits = errors.New("the database has lost commits, as in a failover to an asynchronous standby")

	errClosed  = errors.New("storage is closed")
	errStandby = errors.New("the database is a read-only standby: the log continues when its address leads to a primary")
)

// Storage is one process's access to the storage node. Its methods are those of server.Storage and
// its optional interfaces, and may be called concurrently.
type Storage struct {
	db      *logdb.DB
	heads   *heads
	writer  *writer
	sweeper *sweeper
	readers chan struct{} // leaves a connection for appends
	stop    func()

	mu       sync.Mutex
	replicas map[txn.Partition]*replica
}

// New returns the storage node in a database. The logger may be nil.
func New(db *logdb.DB, logger *slog.Logger) *Storage {
	s := &Storage{db: db, heads: newHeads(db), replicas: map[txn.Partition]*replica{}}
	s.readers = make(chan struct{}, logdb.ConnectionsMax-1)
	s.writer = newWriter(db, s.heads)
	s.sweeper = newSweeper(db, cmp.Or(logger, slog.Default()))
	s.stop = parallel.Start(context.Background(), s.heads.run, s.writer.run, s.sweeper.run)
	return s
}

// Close fails the unanswered appends, and ends all background work. The database stays open.
func (s *Storage) Close() error {
	s.stop()
	return nil
}

// HoldsMetadata tells the server that the metadata and the storage node can go back together.
func (s *Storage) HoldsMetadata() {}

// Confirm returns nil if the session is installed and the latest, and the database has all that it has
// acknowledged. Concurrent calls share a statement.
func (s *Storage) Confirm(ctx context.Context, m session.Confirm) error {
	if m.Partition == math.MaxInt32 { // the server's probe
		if s.db.Failing.Load() && s.Full() == nil {
			return cmp.Or(s.TryCommit(ctx), session.ErrNoReplica)
		}
		return session.ErrNoReplica
	}
	r := s.replica(m.Partition)
	durable := txn.ID(r.durable.Load()) // before the statement takes its snapshot
	h, err := s.heads.get(ctx, m.Partition)
	if err != nil {
		return err
	}
	if m.Session > 0 && m.Session == r.state.Promised {
		return cmp.Or(r.compare("confirm", h, durable), h.CheckConfirm(m))
	}
	if h.version == 0 {
		return session.ErrNoReplica
	}
	return h.CheckConfirm(m)
}

// TryCommit makes a commit that needs all that an append needs, and changes nothing.
func (s *Storage) TryCommit(ctx context.Context) error {
	batch := &pgx.Batch{}
	batch.Queue(s.db.SQL("INSERT INTO {schema}.frames SELECT * FROM {schema}.frames WHERE false"))
	batch.Queue(s.db.SQL("UPDATE {schema}.heads SET version = version WHERE false"))

	// The first lock keeps abandoned attempts from piling up. The second one is logged, so the commit waits for the standby.
	batch.Queue(s.db.SQL("SELECT {schema}.metadata_write('', NULL, 0, 0), (SELECT true FROM {schema}.metadata LIMIT 1 FOR KEY SHARE)"))
	err := s.db.Durable(ctx, batch)
	s.db.Failing.Store(err != nil)
	return err
}

// replica returns what this process knows of a replica. Before Open, the result refuses all sessions.
func (s *Storage) replica(p txn.Partition) *replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.replicas[p]; r != nil {
		return r
	}
	return newReplica(s.heads.missing(p))
}

func (s *Storage) remember(h head) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicas[h.Partition] = newReplica(h)
}

// random returns a positive number.
func random() int64 { return 1 + rand.Int64N(math.MaxInt64) }
