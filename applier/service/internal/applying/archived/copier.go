package archived

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/copies"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// The pause between two rounds is copyPauseFactor times their duration, within these limits.
	copyPauseMin, copyPauseMax = 500 * time.Millisecond, 10 * time.Second
	copyPauseFactor            = 20
	// recheckEvery is how often a partition is checked without a reason. A failover may have lost its copies.
	recheckEvery = 5 * time.Minute
	// fetchWait limits how long an update reads the log.
	fetchWait = 10 * time.Second
	// lettersMax is how many dead letters of a partition get a copy of their locks.
	lettersMax = 1000
)

// Copier copies the transactions that a start reads into the service's database, and deletes the copies that
// are no longer needed. It works beside the batches, so it also covers those of earlier releases.
type Copier struct {
	service    string
	log        *waltz.Client
	logger     *warnings.Log
	partitions []progress
}

// progress describes the last update of a partition. Only Run uses the fields after needed.
type progress struct {
	needed  atomic.Int64 // the last record that was observed, plus 1
	mark    waltz.ID
	letters int
	at      time.Time
}

// NewCopier returns a copier that has read nothing yet.
func NewCopier(service string, log *waltz.Client, logger *warnings.Log) *Copier {
	return &Copier{service: service, log: log, logger: logger, partitions: make([]progress, log.Partitions())}
}

// Observe notes a transaction that may need a copy. It may be called concurrently.
func (k *Copier) Observe(c *waltz.Committed) {
	if c.Header == fence.Header || c.Header == horizon.Header || c.Header == reaction.Header && !reaction.IsOutcome(c.Key) {
		needed := &k.partitions[c.Partition].needed
		needed.Store(max(needed.Load(), int64(c.ID)+1)) // the check of added columns shows old transactions
	}
}

// Run keeps the copies until ctx ends.
func (k *Copier) Run(ctx context.Context, tables *store.Store) {
	job := retry.Job{Name: "copy the records that a start needs", Logger: k.logger.Logger, Pauses: retry.Backoff{Min: copyPauseMin, Max: copyPauseMax}}
	defer job.Reset()
	for pause := copyPauseMin; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		if err := k.round(ctx, tables); err != nil {
			pause = job.Failed(ctx, err)
			continue
		}
		job.Reset()
		pause = min(max(copyPauseFactor*time.Since(began), copyPauseMin), copyPauseMax)
	}
}

func (k *Copier) round(ctx context.Context, tables *store.Store) (failed error) {
	for _, s := range tables.Status() {
		p := &k.partitions[s.Partition]
		if waltz.ID(p.needed.Load())-1 <= p.mark && p.letters == s.Open && time.Since(p.at) < recheckEvery {
			continue
		}
		u := update{Copier: k, partition: s.Partition, verify: p.at.IsZero()}
		if err := u.run(ctx, tables); err != nil {
			failed = fmt.Errorf("partition %d: %w", s.Partition, err)
			continue
		}
		p.mark = u.mark
		p.letters = s.Open
		p.at = time.Now()
	}
	return failed
}

// update brings the copies of one partition in line with one snapshot. It deletes only rows of that
// snapshot, so it never removes what another instance has added for a later one.
type update struct {
	*Copier
	partition waltz.Partition
	verify    bool // compare the copies with the storage nodes

	mark             waltz.ID
	records, letters []waltz.ID
	obsolete         map[string]string // at first, all rows
	added            []copies.Copy
}

func (u *update) run(ctx context.Context, tables *store.Store) error {
	err := tables.Borrow(ctx, func() error { return tables.AnySnapshot(ctx, u.read) })
	if err != nil || len(u.records)+len(u.letters)+len(u.obsolete) == 0 {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, fetchWait)
	defer cancel()
	unread := u.fetch(limited)
	if unread != nil {
		u.obsolete = nil
	}
	if len(u.added)+len(u.obsolete) == 0 {
		return unread
	}
	err = tables.Aside(ctx, true, u.write)
	if fault, is := tables.Fault(err); is && !fault.Class.Transient() && ctx.Err() == nil {
		const text = "a start may need the log's archive, because the service can't write the table " + viewstate.CopiesTable +
			": " + viewstate.OwnerRemedy
		u.logger.Once("copies", "", text, "error", err)
		u.logger.Risk(text)
		return nil
	}
	return errors.Join(unread, err)
}

func (u *update) read(ctx context.Context, v model.View) error {
	state := viewstate.On(v.Conn(), v.Dialect)
	index, err := reaction.OpenIndex(ctx, v.Conn(), v.Dialect, u.service)
	if err != nil {
		return err
	}
	u.mark = index.Mark(u.partition)
	fences, err := (&fence.History{Service: u.service}).Further(ctx, state, u.partition)
	if err != nil {
		return err
	}
	horizons, err := horizon.Indexed(ctx, state, u.service, u.partition)
	if err != nil {
		return err
	}
	reactions, err := index.Current(ctx, u.partition)
	if err != nil {
		return err
	}
	u.records = slices.Concat(fences, slices.Collect(maps.Values(horizons)), reactions)
	if u.letters, err = state.OpenLetterIDs(ctx, viewstate.Service(u.service), u.partition, lettersMax); err != nil {
		return err
	}
	u.obsolete, err = state.Copies(ctx, u.service, u.partition)
	return err
}

// fetch reads the transactions that lack a copy. The newest come first, because the archive may be away.
func (u *update) fetch(ctx context.Context) error {
	stored, err := copies.Parse(ctx, u.log, u.partition, u.obsolete)
	if err != nil {
		return err
	}
	bounds, err := u.log.Bounds(ctx, u.partition)
	if err != nil {
		return err
	}
	wanted := slices.Concat(u.records, u.letters)
	slices.Sort(wanted)
	for _, id := range slices.Backward(slices.Compact(wanted)) {
		old, has := stored[id]
		isRecord := slices.Contains(u.records, id)
		if has && (!u.verify || id < bounds.LocalStart) {
			delete(u.obsolete, old.Row)
			continue
		}
		all, err := u.log.Fetch(ctx, u.partition, []waltz.ID{id})
		switch {
		case errors.Is(err, waltz.ErrTrimmed): // whoever needs the transaction reports its loss
		case err != nil:
			return err
		case has && old.Stamp == all[0].Stamp:
			delete(u.obsolete, old.Row)
		case isRecord:
			u.added = append(u.added, copies.Of(u.log.LogID(), &all[0]))
		default: // the data and the key of a dead letter may be personal
			u.added = append(u.added, copies.Copy{Log: u.log.LogID(), ID: id, Stamp: all[0].Stamp, Locks: all[0].LockHashes()})
		}
	}
	return nil
}

func (u *update) write(ctx context.Context, tx model.View) error {
	state := viewstate.On(tx.Conn(), tx.Dialect)
	for _, row := range slices.Sorted(maps.Keys(u.obsolete)) {
		if err := state.DeleteCopy(ctx, u.service, u.partition, row); err != nil {
			return err
		}
	}
	for _, c := range u.added {
		if err := state.AddCopy(ctx, u.service, u.partition, c.String()); err != nil {
			return err
		}
	}
	return nil
}
