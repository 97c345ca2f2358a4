// Package archiver writes the archive of a log in a folder or in PostgreSQL. It runs the code of
// waltz backup run --follow, as a client in the log's process. Unlike that command it never gives
// up, because the log must start and take appends while its archive is away.
//
// An empty folder may be a disk that is not mounted. If a backup began there and the log was trimmed
// to it, the next mount would hide the only copy. So the metadata key "archive-begun" has the
// address at which the backup has begun, as a JSON string. It is never begun there again.
package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/backup/writerlock"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

const (
	pauseMin = 250 * time.Millisecond
	pauseMax = 5 * time.Second
	// earlierPauseMax is the longest pause between two surveys. Each sends two requests for every pack.
	earlierPauseMax = time.Hour
	// finishMax limits the last copy, if the backup was not running when it was told to stop.
	finishMax    = 5 * time.Second
	pruneDefault = 24 * time.Hour
)

// Options of an [Archiver]. All but EndsAt are required.
type Options struct {
	Address    string // of the archive
	Open       func(address string) (objectstore.Store, error)
	Metadata   metadata.Store
	Transport  waltz.Transport // to the log, without Close
	Logger     *slog.Logger
	Writer     *archive.LocalWriter
	PruneAfter time.Duration // as in [backup.Options]; negative: never; 0: a day
	Cluster    metadata.Cluster
	Lock       writerlock.Locker
	Keys       keys.Source
	HasEarlier bool // the log has earlier archives

	EndsAt func(context.Context, []waltz.ID, []waltz.Stamp) bool // as in [backup.Options]
}

// Archiver copies a log to its archive until it is stopped.
type Archiver struct {
	o       Options
	client  *waltz.Client
	monitor *backup.Monitor
	job     retry.Job
	locked  bool // the last attempt got the lock
	cancel  context.CancelFunc
	done    chan struct{}
}

// Start connects to the log, and begins to copy it. ctx limits only the call.
func Start(ctx context.Context, o Options) (*Archiver, error) {
	inMemory := waltz.Scheme{Name: "file", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		return o.Transport, nil
	}}
	client, err := waltz.Dial(ctx, "file:///embedded", waltz.Options{Schemes: []waltz.Scheme{inMemory}})
	if err != nil {
		return nil, fmt.Errorf("connect the archive's backup to the log: %w", err)
	}
	ctx, cancel := context.WithCancel(retry.WithBoard(context.WithoutCancel(ctx), &o.Writer.Board))
	a := &Archiver{o: o, client: client, monitor: backup.NewMonitor(), cancel: cancel, done: make(chan struct{})}
	a.job = retry.Job{Name: "write the archive", Pauses: retry.Backoff{Min: pauseMin, Max: pauseMax}}
	go func() {
		defer close(a.done)
		var watching sync.WaitGroup
		defer watching.Wait()
		if o.HasEarlier {
			watching.Go(func() { a.watchEarlier(ctx) })
		}
		a.run(ctx)
	}()
	return a, nil
}

// Collectors returns the metrics of the backup.
func (a *Archiver) Collectors() []prometheus.Collector { return a.monitor.Collectors() }

// Finish copies what the log has acknowledged so far, and ends the copying. It returns when that is
// done, has failed, or ctx has ended. What is missing then is copied after the next start.
func (a *Archiver) Finish(ctx context.Context) {
	a.cancel()
	select {
	case <-a.done:
	case <-ctx.Done():
	}
}

// Close ends the copying, and returns when its goroutine has ended.
func (a *Archiver) Close() error {
	a.cancel()
	err := a.client.Close()
	<-a.done
	return err
}

func (a *Archiver) run(ctx context.Context) {
	defer a.job.Reset()
	for ctx.Err() == nil {
		result, err := a.copy(ctx, true)
		if err == nil && result.ClusterKey != "" {
			return // it was stopped, and has copied the rest
		}
		if errors.Is(err, writerlock.ErrOtherWriter) || errors.Is(err, backup.ErrOtherHistory) {
			a.o.Writer.Decide(err.Error())
		}
		if ctx.Err() == nil && a.monitor.Failed(err) {
			a.o.Logger.Error("the archive can't be written, so nothing is trimmed; trying again", "archive", a.o.Address, "error", err)
		}
		_ = a.job.Wait(ctx, err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishMax)
	defer cancel()
	if _, err := a.copy(ctx, false); err != nil {
		a.o.Logger.Warn("the archive may lack the latest transactions until the next start", "archive", a.o.Address, "error", err)
	}
}

// watchEarlier logs once that the earlier archives are no longer needed.
func (a *Archiver) watchEarlier(ctx context.Context) {
	log := retention.Log{Metadata: a.o.Metadata, Cluster: a.o.Cluster, Open: a.o.Open}
	pauses := retry.Backoff{Min: pauseMin, Max: earlierPauseMax}
	for log.NeedsEarlier(ctx) != nil {
		if pauses.Wait(ctx) != nil {
			return
		}
	}
	a.o.Logger.Info("the archive has all trimmed transactions: the earlier archives can be dropped", "archive", a.o.Address)
}

// copy runs the backup once.
func (a *Archiver) copy(ctx context.Context, follow bool) (backup.Result, error) {
	wasLocked := a.locked
	a.locked = false
	store, err := a.o.Open(a.o.Address)
	if err != nil {
		return backup.Result{}, err
	}
	if c, ok := store.(interface{ Close() }); ok {
		defer c.Close()
	}
	begun, _, err := loadBegun(ctx, a.o.Metadata)
	if err != nil {
		return backup.Result{}, err
	}
	_, err = backup.Open(ctx, store)
	_, damaged := errors.AsType[*backup.DamageError](err) // Run completes an interrupted beginning
	switch empty := errors.Is(err, backup.ErrNoBackup); {
	case empty && begun == a.o.Address:
		return backup.Result{}, fmt.Errorf("%w any more: mount its disk wherever the log runs. If it has moved, name the new place as the archive. "+
			"If it is lost, %s", err, retention.LossRemedy)
	case empty:
		store = &beginning{Store: store, note: a.noteBegun}
	case err == nil || damaged:
		if err := a.noteBegun(ctx); err != nil {
			return backup.Result{}, err
		}
	default:
		return backup.Result{}, err
	}
	err = a.o.Lock.Acquire(ctx, store, func() error { return backup.Fits(ctx, a.client, store) })
	if err != nil {
		return backup.Result{}, err
	}
	if !wasLocked { // the last failure is over
		a.job.Reset()
	}
	a.locked = true
	a.o.Writer.Decide("")

	o := backup.Options{
		Follow: follow, PruneAfter: max(cmp.Or(a.o.PruneAfter, pruneDefault), 0),
		EndsAt: a.o.EndsAt, Monitor: a.monitor, Board: &a.o.Writer.Board, Logger: a.o.Logger,
	}
	defer keys.Attach(&o, a.o.Keys).Close()
	return writerlock.Run(ctx, a.o.Lock, a.client, store, o, a.job.Reset)
}

const begunKey = "archive-begun"

func loadBegun(ctx context.Context, m metadata.Store) (address string, version metadata.Version, err error) {
	data, version, err := m.Get(ctx, begunKey)
	if errors.Is(err, metadata.ErrNotFound) {
		return "", metadata.Absent, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &address)
	}
	return address, version, err
}

func (a *Archiver) noteBegun(ctx context.Context) error {
	begun, version, err := loadBegun(ctx, a.o.Metadata)
	if err != nil || begun == a.o.Address {
		return err
	}
	data, err := json.Marshal(a.o.Address)
	if err == nil {
		_, err = a.o.Metadata.Set(ctx, begunKey, data, version)
	}
	return err
}

// Forget lets a backup begin again where one has begun. Call it for a log that has no archive.
func Forget(ctx context.Context, m metadata.Store) error {
	_, version, err := loadBegun(ctx, m)
	if err != nil || version == metadata.Absent {
		return err
	}
	return m.Delete(ctx, begunKey, version)
}

// beginning is an empty store. It calls note when its first object has been created.
type beginning struct {
	objectstore.Store
	note func(context.Context) error

	mu    sync.Mutex
	noted bool
}

// Create implements [objectstore.Store].
func (b *beginning) Create(ctx context.Context, name string, data []byte) error {
	if err := b.Store.Create(ctx, name, data); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.noted {
		return nil
	}
	err := b.note(ctx)
	b.noted = err == nil
	return err
}
