package pglog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup/archiver"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/backup/writerlock"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
)

const (
	// dutyEvery is how often a node asks its own server about partition 0. That needs no statement.
	dutyEvery = 250 * time.Millisecond
	// lastCopyMax limits the last copy of an archiver. The next one copies what is missing.
	lastCopyMax = stopMax / 4
)

// archiveDuty runs the archiver while a node owns partition 0. A former owner may still be writing,
// as after a freeze. Package backup allows that.
type archiveDuty struct {
	o       archiver.Options
	current atomic.Pointer[archiver.Archiver]
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (l *Log) newArchiveDuty(n *node) *archiveDuty {
	lock := &writerlock.DatabaseLock{Identity: l.identity, Metadata: l.metadata}
	transport := l.transport()
	transport.Close = nil
	return &archiveDuty{cancel: func() {}, o: archiver.Options{
		Open: l.options.Server.OpenArchive, Metadata: l.metadata, Transport: transport, Logger: l.options.Logger, Lock: lock,
		Writer: &archive.LocalWriter{Guest: l.options.Guest}, PruneAfter: l.parameters.archive.PruneAfter, Cluster: l.cluster,
		EndsAt: n.storage.EndsAt, Keys: l.options.Keys,
	}}
}

// keysBeside returns the place of the keys of personal data in a log's own database.
func keysBeside(address string) keys.Place {
	return func() (keytable.Table, error) {
		config, err := pgdial.Parse(address)
		if err != nil {
			return keytable.Table{}, err
		}
		return keytable.Table{DB: pgdial.OpenDB(config, nil), Dialect: sqldialect.PostgreSQL, Address: address}, nil
	}
}

// openArchive implements [server.Options.OpenArchive].
func (d *archiveDuty) openArchive(address string) (server.ArchiveStore, error) {
	store, err := d.o.Open(address)
	return archive.LocalStore{Store: store, Writer: d.o.Writer}, err
}

func (d *archiveDuty) start(s *server.Server) {
	if d.o.Writer.Guest {
		return
	}
	ctx, cancel := context.WithCancel(retry.WithBoard(context.Background(), &d.o.Writer.Board))
	d.cancel = cancel
	d.running.Go(func() {
		job := retry.Job{Name: "start the archiver", Logger: d.o.Logger, Pauses: retry.Backoff{Min: dutyEvery, Max: 5 * time.Second}}
		for ctx.Err() == nil {
			_ = job.Wait(ctx, d.follow(ctx, s, job.Reset))
		}
	})
}

// follow starts and ends archivers until the first error.
func (d *archiveDuty) follow(ctx context.Context, s *server.Server, succeeded func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, err := d.o.Metadata.Watch(ctx, metadata.RetentionKey)
	if err != nil {
		return err
	}
	owned := false
	changed := true
	for ctx.Err() == nil {
		if _, owns := s.Leader(0); changed || owns != owned {
			owned = owns
			if err := d.adjust(ctx, owns); err != nil {
				return err
			}
			succeeded()
		}
		select {
		case _, changed = <-changes: // it is closed when ctx ends
		case <-time.After(dutyEvery):
			changed = false
		}
	}
	return ctx.Err()
}

func (d *archiveDuty) adjust(ctx context.Context, owns bool) error {
	if !owns {
		d.finish(ctx)
		d.o.Writer.Decide("") // the owner is asked before each trim
		return nil
	}
	r, _, err := metadata.LoadRetention(ctx, d.o.Metadata)
	if err != nil || d.current.Load() != nil && r.Archive == d.o.Address {
		return err
	}
	d.finish(ctx)
	d.o.Writer.Reset()
	if r.Archive == "" {
		return archiver.Forget(ctx, d.o.Metadata)
	}
	d.o.Address = r.Archive
	d.o.HasEarlier = len(r.Earlier) > 0
	a, err := archiver.Start(ctx, d.o)
	d.current.Store(a)
	return err
}

func (d *archiveDuty) finish(ctx context.Context) {
	if a := d.current.Swap(nil); a != nil {
		ctx, cancel := context.WithTimeout(ctx, lastCopyMax)
		defer cancel()
		a.Finish(ctx)
		_ = a.Close() // its client has only read
	}
}

// stop copies the rest to the archive, unless ctx has ended. The server must still run.
func (d *archiveDuty) stop(ctx context.Context, s *server.Server) {
	d.cancel()
	d.running.Wait()
	if _, owns := s.Leader(0); owns && !d.o.Writer.Guest && d.current.Load() == nil && ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(ctx, lastCopyMax)
		defer cancel()
		_ = d.adjust(ctx, true) // a short life has not come to it; the next instance copies what is missing
	}
	d.finish(ctx)
}

func (d *archiveDuty) collect(to chan<- prometheus.Metric) {
	if a := d.current.Load(); a != nil {
		for _, c := range a.Collectors() {
			c.Collect(to)
		}
	}
}
