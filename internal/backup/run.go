package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// BeginsMessage is logged when a backup has reached both the log and its destination.
const BeginsMessage = "backup begins"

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

	// Packs makes the backup keep packs from now on. It also does if it has some, or if the log has an
	// archive. The options below apply only then.
	Packs bool
	// PackBytes is the size of a full pack. A retention by size can lower it. Default and maximum: 64 MiB.
	PackBytes int64
	// PackAge is the time after which all partitions are packed, however little they have. A
	// retention by age can lower it. Default: 6 h.
	PackAge time.Duration
	// PruneAfter, if it is not 0, makes Run call [Prune] with this time to keep.
	PruneAfter time.Duration
	// Check begins a check of the whole backup at once. Without Follow, Run completes it at full speed.
	Check bool
	// CheckEvery is the time from the beginning of one check to that of the next, with Follow.
	// Default: [CheckPeriod].
	CheckEvery time.Duration
	// CheckBytesPerSecond limits a check, with Follow. Default: 8 MiB.
	CheckBytesPerSecond int64

	// EndsAt, if set, reports cheaply whether the partitions still end at these IDs and stamps, all at
	// one moment. The servers of such an idle log are not asked for their marks.
	EndsAt func(context.Context, []txn.ID, []txn.SessionID) bool

	// SaveKeys, if set, stores the keys of personal data that some records need, or with all set, every key. The
	// records wait until it succeeds. It is also called without records while the log is idle. See package keys.
	SaveKeys func(_ context.Context, _ *waltz.Client, _ Store, declarations []byte, records record.Frame, all bool) error
	// KeyState, if set, says what SaveKeys has achieved. The same goroutine calls both.
	KeyState func() KeyState

	// Monitor tells other goroutines how the backup is doing. It may be nil.
	Monitor *Monitor
	// Board gets the jobs that keep failing. It may be nil.
	Board *retry.Board
	// Logger gets a line when trouble begins and when it ends. Default slog.Default().
	Logger *slog.Logger

	now func() time.Time // the clock for recovery points; default: time.Now
}

// Defaults of [Options].
const (
	DefaultPackAge             = 6 * time.Hour
	DefaultCheckEvery          = 24 * time.Hour
	DefaultCheckBytesPerSecond = 8 << 20
)

func (o Options) withDefaults() (Options, error) {
	var m options.Mistakes
	options.AtLeast(&m, "Interval", &o.Interval, time.Second, time.Millisecond)
	options.AtLeast(&m, "Timeout", &o.Timeout, 10*time.Second, 1)
	options.AtLeast(&m, "ObjectBytes", &o.ObjectBytes, 8<<20, 1)
	options.Between(&m, "PackBytes", &o.PackBytes, archive.PackBytes, 1, archive.PackBytes)
	options.AtLeast(&m, "PackAge", &o.PackAge, DefaultPackAge, 1)
	options.AtLeast(&m, "PruneAfter", &o.PruneAfter, 0, 0)
	options.AtLeast(&m, "CheckEvery", &o.CheckEvery, DefaultCheckEvery, 1)
	options.AtLeast(&m, "CheckBytesPerSecond", &o.CheckBytesPerSecond, DefaultCheckBytesPerSecond, 1)
	if o.now == nil {
		o.now = time.Now
	}
	if o.Monitor == nil {
		o.Monitor = NewMonitor()
	}
	o.Board = cmp.Or(o.Board, new(retry.Board))
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o, m.Err("backup options")
}

// Result is what [Run] has done.
type Result struct {
	State        // of the whole backup
	Added Counts // by this call
	// Needs is the earlier backup that has the beginning of the log, or nil if this one is whole.
	Needs *metadata.EarlierArchive
}

// Counts are an amount of stored data.
type Counts struct{ Objects, Records, Bytes int64 }

// Run adds to a backup what it lacks of a log: at least everything that was acknowledged before the
// call. It begins the backup if the store is empty.
//
// With [Options.Follow], it goes on until ctx ends. Then it takes up to [Options.Timeout] to copy the
// rest, and returns nil. It gives up only if the store does not work at the start, and for errors that
// waiting does not cure: [ErrOtherLog], [ErrOtherHistory], [ErrOutrun], [ErrOverwrites],
// [ErrNewerFormat], and without packs a [*DamageError] at the backup's start or end.
//
// With packs, damage does not stop it. But if some is known and not repaired at the end, Run returns
// it as a [*DamageError].
func Run(ctx context.Context, c *waltz.Client, s Store, o Options) (Result, error) {
	o.CheckEvery = cmp.Or(o.CheckEvery, CheckPeriod(s))
	o, err := o.withDefaults()
	if err != nil {
		return Result{}, err
	}
	if o.Check && !o.Follow { // the writer, too, gets past an object that can't be read
		s = archive.Tolerant(s)
	}
	ctx = retry.WithBoard(ctx, o.Board)
	r := &run{Options: o, client: c, store: s}
	o.Monitor.update(func(s *Status) { s.CheckEvery = o.CheckEvery })
	r.period = r.choosePeriod(ctx)
	r.copying = retry.Job{Name: "copy the log", Pauses: retry.Backoff{Min: o.tick(), Max: copyPauseTicks * o.tick()}}
	defer r.endTrouble()
	if r.manifest, err = r.describe(ctx); err == nil {
		r.upkeep = newUpkeep(r)
		err = r.work(ctx)
	}
	if o.Follow && ctx.Err() != nil && !final(err) {
		err = nil
		r.finish(ctx)
	}
	if r.upkeep != nil {
		r.result.Needs = (&chainEnd{position{State: r.result.State}, r.upkeep.base.Load()}).Needs()
		if err == nil {
			err = r.upkeep.checker.unrepaired()
		}
	}
	if errors.Is(err, waltz.ErrOtherCluster) {
		err = fmt.Errorf("%w: %w. If the log was restored or made again, back it up to a new, empty destination", ErrOtherLog, err)
	}
	return r.result, err
}

// copyPauseTicks is the longest pause after the copier has failed.
const copyPauseTicks = 4

// run is one call of Run.
type run struct {
	Options
	client   *waltz.Client
	store    Store
	manifest Manifest
	upkeep   *upkeep
	exists   bool          // the store had a backup at the start
	opened   bool          // the backup was open once
	period   time.Duration // for the heartbeats
	result   Result

	mu      sync.Mutex
	copying retry.Job
}

// work copies the log, and does the upkeep.
func (r *run) work(ctx context.Context) error {
	if !r.Follow {
		if err := r.repeat(ctx); err != nil {
			return err
		}
		return r.upkeep.once(ctx)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.repeat(ctx) })
	g.Go(func() error { return r.upkeep.follow(ctx) })
	return g.Wait()
}

// repeat opens the backup and copies to it. After an error, it begins again with what the store has,
// so it does not matter whether a failed write has happened.
func (r *run) repeat(ctx context.Context) error {
	for {
		pause := r.tick()
		err := r.attempt(ctx)
		switch {
		case err == nil || ctx.Err() != nil || final(err):
			return err
		case errors.Is(err, ErrOvertaken):
			r.Logger.Debug("another process writes the same backup", "destination", r.store.String())
		case r.Follow && r.opened:
			pause = r.trouble(ctx, err)
		default:
			return err
		}
		if retry.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
	}
}

func (r *run) attempt(ctx context.Context) error {
	if r.exists || r.opened { // a backup that has vanished is not begun again: its disk may only be unmounted
		if empty, err := isEmpty(ctx, r.store); err != nil {
			return err
		} else if empty {
			return fmt.Errorf("%w in %s", ErrNoBackup, r.store)
		}
	}
	w, err := OpenWriter(ctx, r.store, r.manifest)
	if err != nil {
		return err
	}
	if err := r.requirePacks(ctx, &w.Manifest); err != nil {
		return err
	}
	if w.passed != nil {
		r.Logger.Warn("the end of the backup is damaged, its transactions are copied again", "error", w.passed)
		r.upkeep.packer.require(w.objects - 1)
	}
	if !r.opened {
		records, _ := w.Size()
		r.Logger.Info(BeginsMessage, "destination", r.store.String(), "cluster_key", w.ClusterKey, "transactions_stored", records)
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
	return asDamage(err) != nil || slices.ContainsFunc([]error{ErrOtherLog, ErrOtherHistory, ErrOutrun, ErrOverwrites, ErrNewerFormat, ErrNoPacks, waltz.ErrOtherCluster, waltz.ErrClosed},
		func(e error) bool { return errors.Is(err, e) })
}

// trouble notes a failure of the copier, and returns the pause before the next attempt.
func (r *run) trouble(ctx context.Context, err error) time.Duration {
	if r.Monitor.Failed(err) {
		r.Logger.Warn("backup is falling behind, trying again", "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.copying.Failed(ctx, err)
}

func (r *run) endTrouble() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copying.Reset()
}

// copyRecords passes a range of the log's records to take, and perhaps some more. stamp is that of
// the record before them, or 0. It gives up if the log sends nothing for too long.
func (r *run) copyRecords(ctx context.Context, ids Range, stamp txn.SessionID, take func(frame) error) error {
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(r.Timeout, cancel)
	defer silence.Stop()
	last := ids.First - 1
	err := r.client.CopyRecords(reading, ids.Partition, last, stamp, ids.Last, func(f record.Frame, s record.Span) error {
		silence.Stop()
		defer silence.Reset(r.Timeout)
		last = s.Last
		return take(frame{s, f})
	})
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return fmt.Errorf("the log has sent nothing for %s: %w", r.Timeout, err)
	}
	return r.explainLoss(ids.Partition, last, err)
}

// checkPresent returns an error if the backup is no longer in its store.
func (r *run) checkPresent(ctx context.Context) error {
	o, err := get(ctx, r.store, objectName(0))
	if isMissing(err) {
		return fmt.Errorf("%s has vanished from %s", objectName(0), r.store)
	}
	if asDamage(err) != nil && r.result.Packs { // not final: the next writer replaces it
		return errors.New(err.Error())
	}
	if err != nil {
		return err
	}
	return r.manifest.checkSame(r.store, &o.State.Manifest)
}
