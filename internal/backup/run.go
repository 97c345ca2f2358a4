package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/options"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// Options of [Run]. The zero value works.
type Options struct {
	// Follow makes Run go on until its context ends, also while the log or the store is unreachable.
	Follow bool
	// Interval is the time between two looks at the log. Each look that finds something new makes one
	// object. A log that fills an object sooner is looked at more often. Default: 1 s.
	Interval time.Duration
	// Timeout is how long the log may take for one answer. Default: 10 s.
	Timeout time.Duration
	// ObjectBytes is the size from which an object is stored at once. Two of them are in memory.
	// Default: 8 MiB.
	ObjectBytes int
	// Monitor tells other goroutines how the backup is doing. It may be nil.
	Monitor *Monitor
	// Logger gets a line when trouble begins and when it ends. Default: no logging.
	Logger *slog.Logger

	now func() time.Time // the clock for recovery points; default: time.Now
}

func (o Options) withDefaults() (Options, error) {
	var m options.Mistakes
	options.AtLeast(&m, "Interval", &o.Interval, time.Second, time.Millisecond)
	options.AtLeast(&m, "Timeout", &o.Timeout, 10*time.Second, 1)
	options.AtLeast(&m, "ObjectBytes", &o.ObjectBytes, 8<<20, 1)
	if o.now == nil {
		o.now = time.Now
	}
	if o.Monitor == nil {
		o.Monitor = NewMonitor()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o, m.Err("backup options")
}

// Result is what [Run] has done.
type Result struct {
	State        // of the whole backup
	Added Counts // by this call
}

// Counts are an amount of stored data.
type Counts struct{ Objects, Records, Bytes int64 }

// Run adds to a backup what it lacks of a log: at least everything that was acknowledged before the
// call. It begins the backup if the store is empty.
//
// With [Options.Follow], it goes on until ctx ends. Then it takes up to [Options.Timeout] to copy the
// rest, and returns nil. It gives up only if the store does not work at the start, and for errors that
// waiting does not cure: [ErrOtherLog], [ErrOtherHistory], [ErrOverwrites], [ErrNewerFormat], and a
// [*DamageError] at the backup's start or end.
func Run(ctx context.Context, c *waltz.Client, s Store, o Options) (Result, error) {
	o, err := o.withDefaults()
	if err != nil {
		return Result{}, err
	}
	r := &run{Options: o, client: c, store: s}
	if r.manifest, err = r.describe(ctx); err == nil {
		err = r.repeat(ctx)
	}
	if o.Follow && ctx.Err() != nil && !final(err) {
		err = nil
		r.finish(ctx)
	}
	if errors.Is(err, waltz.ErrOtherCluster) {
		err = fmt.Errorf("%w: %w. If the log was restored or made again, back it up to a new, empty destination", ErrOtherLog, err)
	}
	return r.result, err
}

// run is one call of Run.
type run struct {
	Options
	client   *waltz.Client
	store    Store
	manifest Manifest
	opened   bool // the backup was open once
	result   Result
}

// describe returns the manifest of the log, without the names of kinds.
//
// A backup of this log has its ancestors already, so it continues without the log's metadata.
func (r *run) describe(ctx context.Context) (Manifest, error) {
	m := Manifest{ClusterKey: r.client.LogID(), Name: r.client.Name(), Partitions: r.client.Partitions()}
	stored, err := first(ctx, r.store)
	exists := err == nil // OpenWriter reports the errors of the store
	if exists && stored.ClusterKey == m.ClusterKey {
		m.Ancestors = stored.Ancestors
		return m, nil
	}
	m.Ancestors, err = r.ancestors(ctx)
	if exists { // the ancestors only improve the message
		return m, m.checkSame(r.store, &stored.Manifest)
	}
	return m, err
}

func (r *run) ancestors(ctx context.Context) ([]metadata.Ancestor, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	ancestors, err := r.client.Ancestors(ctx)
	var all []metadata.Ancestor
	for _, a := range ancestors {
		all = append(all, metadata.Ancestor{Key: a.LogID, RestoredAt: a.RestoredAt, Cuts: a.Cuts})
	}
	return all, err
}

// repeat opens the backup and copies to it. After an error, it begins again with what the store has,
// so it does not matter whether a failed write has happened.
func (r *run) repeat(ctx context.Context) error {
	for {
		err := r.attempt(ctx)
		switch {
		case err == nil || ctx.Err() != nil || final(err):
			return err
		case errors.Is(err, ErrOvertaken):
			r.Logger.Debug("another process writes the same backup", "destination", r.store.String())
		case r.Follow && r.opened:
			r.trouble(err)
		default:
			return err
		}
		select {
		case <-time.After(min(r.Interval, time.Second)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r *run) attempt(ctx context.Context) error {
	if r.opened { // a backup that has vanished is not begun again: its disk may only be unmounted
		if _, err := Open(ctx, r.store); err != nil {
			return err
		}
	}
	w, err := OpenWriter(ctx, r.store, r.manifest)
	if err != nil {
		return err
	}
	if !r.opened {
		records, _ := w.Size()
		r.Logger.Info("backup begins", "destination", r.store.String(), "cluster_key", w.ClusterKey, "transactions_stored", records)
	}
	r.opened, r.result.State = true, w.clone()
	r.Monitor.opened(&w.State)
	if err := r.compareAll(ctx, w.Ends); err != nil {
		return err
	}
	return newCopier(r, w).run(ctx)
}

// finish copies what was acknowledged before a following backup was told to stop.
func (r *run) finish(ctx context.Context) {
	if !r.opened {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Timeout)
	defer cancel()
	r.Follow = false
	if err := r.repeat(ctx); err != nil {
		r.Logger.Warn("backup stops, and may lack the latest transactions", "error", err)
	}
}

// count adds what was stored to the result.
func (r *run) count(s sealed) {
	recordsBefore, bytesBefore := r.result.Size()
	records, bytes := s.Size()
	r.result.State = s.State
	r.result.Added.Records += records - recordsBefore
	r.result.Added.Bytes += bytes - bytesBefore
	if s.records != nil {
		r.result.Added.Objects++
	}
	r.Monitor.stored(&r.result)
}

// final reports whether trying again does not help.
func final(err error) bool {
	_, damaged := errors.AsType[*DamageError](err)
	return damaged || slices.ContainsFunc([]error{ErrOtherLog, ErrOtherHistory, ErrOverwrites, ErrNewerFormat, waltz.ErrOtherCluster, waltz.ErrClosed},
		func(e error) bool { return errors.Is(err, e) })
}

func (r *run) trouble(err error) {
	if r.Monitor.Failed(err) {
		r.Logger.Warn("backup is falling behind, trying again", "error", err)
	}
}

// kinds returns the names of kinds. It waits for only half of the timeout, so that finish has time
// left to store the transactions while the log's metadata is unreachable.
func (r *run) kinds(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout/2)
	defer cancel()
	kinds, err := r.client.Kinds(ctx)
	return slices.Collect(maps.Values(kinds)), err
}

// checkPresent returns an error if the backup is no longer in its store.
func (r *run) checkPresent(ctx context.Context) error {
	o, err := get(ctx, r.store, objectName(0))
	if isMissing(err) {
		return fmt.Errorf("%s has vanished from %s", objectName(0), r.store)
	}
	if err != nil {
		return err
	}
	return r.manifest.checkSame(r.store, &o.State.Manifest)
}
