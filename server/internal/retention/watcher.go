package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
)

const (
	// probeEvery is how often a server probes its archives.
	probeEvery = 5 * time.Second
	// reportMax is how long a report waits for the archives.
	reportMax = 4 * time.Second
)

// Watcher finds damage in the archives, and keeps it in the metadata until it is gone. There the
// backup, the status and all trimmers learn of it. Each server examines the partitions that it owns.
// Its methods may be called concurrently.
type Watcher struct {
	settings *Settings
	readers  readers
	open     func() []Open
	now      func() time.Time
	failures *failures
	wake     chan struct{} // readable when there is a suspect

	heard map[hole.Range]bool // what examineNoted has examined

	// Only probe uses these. They are about its last look at the known damage.
	recheckedAt time.Time
	recheckTook time.Duration

	mu       sync.Mutex
	suspects map[txn.Partition]txn.ID // transactions whose read has failed
	sweepErr error
}

// NewWatcher returns a watcher. It does nothing before Run.
func NewWatcher(settings *Settings, open func() []Open, now func() time.Time, logger *slog.Logger) *Watcher {
	return &Watcher{
		settings: settings, open: open, now: now, failures: newFailures(logger, "the probe of the archive has failed"),
		wake: make(chan struct{}, 1), suspects: map[txn.Partition]txn.ID{}, readers: readers{store: settings.store},
	}
}

// AskWith makes trimming wait for the other servers of a cluster. Call it before Run.
func (w *Watcher) AskWith(ask AskFunc) { w.readers.ask = ask }

// checkAccess returns an error if the log may not write the archive, or a server can't read it.
func (w *Watcher) checkAccess(set *setting) error {
	if s := archive.WriterStateOf(set.store); s.Undecided || s.Conflict != "" {
		return &waitError{ArchiveBehind, errors.New("this log is not the archive's writer")}
	}
	return w.readers.trouble(set)
}

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { w.sweepOften(ctx) })
	running.Go(func() {
		for retry.Sleep(ctx, probeEvery) == nil {
			if set := w.settings.last(); set.store != nil {
				w.readers.probe(ctx, set, w.open())
			}
		}
	})
	for ctx.Err() == nil {
		if len(w.settings.last().sources) > 0 && len(w.open()) > 0 {
			if err := w.probe(ctx); err != nil && ctx.Err() == nil {
				w.failures.add(err)
			}
		}
		select {
		case <-ctx.Done():
		case <-w.wake:
		case <-time.After(probeEvery):
		}
	}
}

// suspect has the pack with a transaction examined at once.
func (w *Watcher) suspect(p txn.Partition, id txn.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.suspects[p] = id
	parallel.Wake(w.wake)
}

// probe examines the suspects, and now and then the known damage.
func (w *Watcher) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, archiveMax)
	defer cancel()
	known, _, err := loadDamage(ctx, w.settings.store)
	if err != nil {
		return err
	}
	w.mu.Lock()
	suspects := maps.Clone(w.suspects)
	clear(w.suspects)
	w.mu.Unlock()
	began := time.Now()
	recheck := slices.ContainsFunc(known, func(d archive.Damage) bool {
		return began.Sub(w.recheckedAt) >= archive.RecheckRest(len(known), w.now().Sub(d.Found), w.recheckTook)
	})
	for _, p := range w.open() {
		if id, is := suspects[p.Partition]; is && !slices.ContainsFunc(known, covers(p.Partition, id)) {
			_, failed := w.examine(ctx, p, id, id)
			err = cmp.Or(err, failed)
		}
		for _, d := range known {
			if recheck && d.Range.Partition == p.Partition {
				_, failed := w.examine(ctx, p, d.Range.First, d.Range.Last)
				err = cmp.Or(err, failed)
			}
		}
	}
	if recheck {
		w.recheckedAt = time.Now()
		w.recheckTook = time.Since(began)
	}
	return err
}

// examine stores the first damage in a range, or that there is none. It returns how far it has come.
func (w *Watcher) examine(ctx context.Context, o Open, first, last txn.ID) (end txn.ID, err error) {
	p := o.Partition
	start := o.Session.Start() // before the setting, which then has all archives below it
	set := w.settings.last()
	end = first
	id := set.Lost().Next(p, first)
	for id <= last {
		if end, err = set.examine(ctx, p, id, start); err != nil {
			break
		}
		id = set.reach(ctx, p, end+1, last+1) // a gap may be long, so names must do for the rest
	}
	var found *archive.Damage
	if d, damaged := errors.AsType[*archive.DamageError](err); damaged {
		w.failures.add(archiveError(err))
		end = max(d.Last, id)
		found = &archive.Damage{
			Store: d.Store, Object: d.Object, Found: w.now().UTC(), Range: &hole.Range{Partition: p, First: d.First, Last: end},
			Reason: fmt.Sprintf("%s (transactions %d to %d of partition %d)", d.Reason, d.First, end, p),
		}
	} else if err != nil {
		return end, archiveError(err)
	}
	return end, saveDamage(ctx, w.settings.store, p, first, found)
}

func (w *Watcher) sweepOften(ctx context.Context) {
	for rest := roundEvery; retry.Sleep(ctx, rest) == nil; {
		began := time.Now()
		err := w.sweep(ctx)
		billed := slices.ContainsFunc(w.settings.last().sources, func(s archive.Source) bool { return archive.Billed(s) })
		rest = archive.SweepRest(rest, time.Since(began), billed)
		if err != nil {
			rest = min(rest, 2*probeEvery)
		}
		w.mu.Lock()
		w.sweepErr = err
		w.mu.Unlock()
	}
}

// sweep looks for trimmed transactions whose pack or entry was deleted.
func (w *Watcher) sweep(ctx context.Context) error {
	set := w.settings.last()
	if len(set.sources) == 0 {
		return nil
	}
	for _, p := range w.open() {
		start := p.Session.Start()
		id := set.reach(ctx, p.Partition, 0, start)
		for n := 0; id < start && n < damageMax; n++ {
			end, err := w.examine(ctx, p, id, id)
			if err != nil {
				return err
			}
			id = set.reach(ctx, p.Partition, end+1, start)
		}
	}
	return w.examineNoted(ctx, set)
}

// examineNoted examines what waltz backup verify has found in earlier archives, where no backup
// runs. Such damage counts only if the log still reads that pack.
func (w *Watcher) examineNoted(ctx context.Context, set *setting) error {
	var noted []archive.Damage
	for _, source := range set.sources {
		if source.Cuts != nil {
			some, _ := source.NotedDamage(ctx) // the report tells of an archive that is away
			noted = append(noted, some...)
		}
	}
	heard := map[hole.Range]bool{}
	for _, p := range w.open() {
		for _, d := range noted {
			if d.Range == nil || d.Range.Partition != p.Partition {
				continue
			}
			if !w.heard[*d.Range] {
				if _, err := w.examine(ctx, p, d.Range.First, d.Range.Last); err != nil {
					return err
				}
			}
			heard[*d.Range] = true
		}
	}
	w.heard = heard
	return nil
}

// pause returns an error while a server or the backup knows of a damaged pack or entry.
func (w *Watcher) pause(ctx context.Context, set *setting) error {
	known, _, err := loadDamage(ctx, w.settings.store)
	if err != nil || set.store == nil {
		return err
	}
	noted, err := archive.NotedDamage(ctx, set.store)
	if err != nil {
		return archiveError(err)
	}
	for _, d := range slices.Concat(known, noted) {
		if d.Range != nil && !d.Within(set.Lost()) {
			return &waitError{ArchiveDamaged, fmt.Errorf("the archive in %s is damaged: %s %s", cmp.Or(d.Store, set.store.String()), d.Object, d.Reason)}
		}
	}
	return nil
}

// Report returns what is known of the archives. A brief report reads none of them.
func (w *Watcher) Report(ctx context.Context, brief bool) archive.Report {
	set := w.settings.last()
	r := archive.Report{WriterState: archive.WriterStateOf(set.store), Now: w.now()}
	if len(set.sources) == 0 {
		return r
	}
	short, cancel := context.WithTimeout(ctx, reportMax/2)
	defer cancel()
	r.Damage, _, _ = loadDamage(short, w.settings.store) // the log's status tells of unreachable metadata
	if !brief {
		w.readArchives(ctx, set, &r)
	}
	r.Damage = slices.DeleteFunc(r.Damage, func(d archive.Damage) bool { return d.Within(set.Lost()) })
	return r
}

func (w *Watcher) readArchives(ctx context.Context, set *setting, r *archive.Report) {
	ctx, cancel := context.WithTimeout(ctx, reportMax)
	defer cancel()
	for _, source := range set.sources {
		var err error
		if source.Cuts == nil {
			err = readPresent(ctx, set.store, r)
		} else if slices.Max(source.Cuts) > txn.None {
			err = source.Probe(ctx)
		}
		if err != nil {
			r.Unreachable = append(r.Unreachable, err.Error())
		}
	}
	if err := w.readers.trouble(set); err != nil {
		r.Unreachable = append(r.Unreachable, err.Error())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(r.Unreachable) == 0 && reasonOf(w.sweepErr) == ArchiveUnreachable {
		r.Unreachable = []string{w.sweepErr.Error()}
	}
}

// readPresent adds what the backup says in the present archive.
func readPresent(ctx context.Context, s objectstore.Store, r *archive.Report) (err error) {
	if r.Head, err = s.Get(ctx, archive.HeadName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s in %s: %w", archive.HeadName, s, err)
	}
	noted, err := archive.NotedDamage(ctx, s)
	r.Damage = append(r.Damage, noted...)
	return err
}
