package backfill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/executable"
	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a [Keeper].
type Options struct {
	Service    string
	Version    int
	Partitions int
	Program    *model.Program
	Tables     *store.Store
	Metadata   Metadata
	Fence      Fence
	Log        *waltz.Client
	Understand func(c waltz.Committed) (*model.Transaction, error)
	Logger     *warnings.Log
	Life       context.Context // ends when the instance no longer follows the log
}

// Metadata is what a [Keeper] needs of the deploy metadata.
type Metadata interface {
	// Read returns the metadata of a snapshot. The caller owns it.
	Read(ctx context.Context, v model.View) (*registry.Record, error)
	// Inspect is a cheaper Read, for each batch or snapshot. look must neither change nor keep the record.
	Inspect(ctx context.Context, v model.View, look func(*registry.Record) error) error
	// Edit locks all high-water marks, and stores what change makes of the metadata.
	Edit(ctx context.Context, tx model.View, change func(*registry.Record) error) error
}

// Fence is what a [Keeper] needs to know of the service's fence.
type Fence interface {
	// Refresh learns the records that the tables have.
	Refresh(ctx context.Context) error
	// Refusal returns an error if only an operator can admit the program.
	Refusal() error
	// Has reports whether the terms of all partitions have a feature.
	Has(feature string) bool
	// Admitted reports whether all partitions admit the program.
	Admitted() bool
	// GiveNotice stops the instances that don't know the fence.
	GiveNotice(ctx context.Context) error
}

// Keeper looks after the indexes of one instance. After [Keeper.Check], all methods may be called
// concurrently, but calls of Resume, Fill and Seal must not overlap.
type Keeper struct {
	Options
	indexes []*lookup
	state   *state
	guard   atomic.Pointer[guard] // nil until the instance relies on the indexes

	// Check sets these.
	removed   []registry.Index // the tables have them, and the program has not
	leftovers bool             // entries of a removed index wait to be deleted
	fresh     bool             // an index was not complete at the start

	build func() string // of this program; instances with the same one have the same functions
}

// lookup is an index of the program, with what the keeper knows about it.
type lookup struct {
	*model.Index
	recorded   registry.Index
	absent     []string // the columns that a preview must not read
	untried    bool     // it was not complete at the start, so no sample has tested the function
	adopted    bool     // this instance has begun or resumed its fill
	duplicates []uint64 // the hashes of those that were found last
	// searched stands in for the fill of a complete index. It begins where the search for duplicates did.
	searched *registry.Fill
	named    bool // the rows for which its function fails have been looked for
	failures int  // rows for which its function has failed
}

// New returns the keeper of a program's indexes. It reads nothing yet.
func New(o Options) *Keeper {
	k := &Keeper{Options: o, state: newState(), build: sync.OnceValue(executable.Identity)}
	for _, ix := range o.Program.Indexes() {
		k.indexes = append(k.indexes, &lookup{Index: ix, recorded: ix.Recorded()})
	}
	return k
}

// Await waits until the indexes may be read, and the fence may be raised. It returns at once if
// somebody else must act first, such as repair duplicates.
func (k *Keeper) Await(ctx context.Context) error { return k.state.await(ctx, k.Life) }

// Problem returns why the indexes are not ready, or nil if that is so or nothing is known yet. The
// error may be shown to anybody.
func (k *Keeper) Problem() error { return k.state.problem() }

// Ready reports whether the indexes may be read. It stays true.
func (k *Keeper) Ready() bool { return k.state.isReady() }

// Removes reports whether the tables have an index that the program lacks.
func (k *Keeper) Removes() bool { return len(k.removed) > 0 }

// Tidy waits until the indexes are ready, and then deletes superfluous entries. It returns when nothing is left to
// do, or ctx ends. An error means that the instance must end.
func (k *Keeper) Tidy(ctx context.Context) error {
	if len(k.indexes) == 0 && !k.leftovers && len(k.removed) == 0 {
		return nil
	}

	select {
	case <-k.state.ready:
	case <-ctx.Done():
	}

	job := retry.Job{Name: "tidy the entries of its indexes", Logger: k.Logger.Logger, Pauses: retry.Backoff{Min: retryEvery, Max: 10 * retryEvery}}
	defer job.Reset()
	for ctx.Err() == nil {
		err := k.attempt(ctx, k.tidy)
		if _, stops := errors.AsType[*model.Stop](err); stops || err == nil {
			return err
		}

		pause := retryEvery
		if errors.Is(err, errLater) {
			job.Reset()
		} else {
			pause = job.Failed(ctx, err)
		}
		_ = retry.Sleep(ctx, pause) // the loop ends with ctx
	}
	return nil
}

// retryEvery is how often work that must wait is tried again, and the first pause after a failure.
const retryEvery = time.Second

// errLater means that work must begin again, which is no failure.
const errLater = lifecycle.Waiting("the indexes are not complete yet")

// attempt calls work once, and tells the readers of the indexes if waiting would not help.
func (k *Keeper) attempt(ctx context.Context, work func(context.Context) error) error {
	err := work(ctx)
	if _, stops := errors.AsType[*model.Stop](err); stops || err == nil || ctx.Err() != nil {
		return err
	}

	if fault, _ := k.Tables.Fault(err); fault.Class == driver.ClassConfiguration && k.lostEntries(ctx) {
		return &model.Stop{Text: "the database has lost the table for the entries of indexes, as after a failover: start the instance again", Outdated: true}
	}
	if blocked, is := errors.AsType[lifecycle.Blocked](err); is {
		k.state.block(blocked.Reason)
	}
	return err
}

// Resume makes the indexes ready if the tables and the fence have them already, as at an ordinary restart.
func (k *Keeper) Resume(ctx context.Context) error {
	if k.Ready() {
		return nil
	}
	if err := k.Fence.Refresh(ctx); err != nil || !k.established() {
		return err
	}
	return k.attempt(ctx, k.rely)
}

// Fill gives each row its entries, and searches the new unique indexes for duplicates. The serving release continues.
func (k *Keeper) Fill(ctx context.Context) error { return k.attempt(ctx, k.fillAll) }

func (k *Keeper) fillAll(ctx context.Context) error {
	if err := k.catchUpWithLog(ctx); err != nil {
		return err
	}
	if k.established() { // another instance has raised the fence
		return k.rely(ctx)
	}

	for _, ix := range k.indexes {
		if err := k.fill(ctx, ix); err != nil {
			return err
		}
	}

	if err := k.requireNoLetters(ctx); err != nil {
		return err
	}
	if err := k.nameFailures(ctx); err != nil {
		return err
	}
	for _, ix := range k.unchecked() {
		if err := k.requireNoDuplicates(ctx, ix); err != nil {
			return err
		}
	}

	k.state.work(nil)
	return k.mayWork()
}

// Seal makes the filled indexes ready, and stops the releases that lack them. After an error, call Fill again.
func (k *Keeper) Seal(ctx context.Context) error { return k.attempt(ctx, k.sealAll) }

func (k *Keeper) sealAll(ctx context.Context) error {
	if err := k.giveNotice(ctx); err != nil {
		return err
	}

	// The seal stops the old release. So all partitions must be there, for the fence to follow at once.
	if err := k.catchUpWithLog(ctx); err != nil {
		return err
	}
	if err := k.requireNoLetters(ctx); err != nil {
		return err
	}

	if err := k.seal(ctx); err != nil {
		return err
	}
	return k.rely(ctx)
}

// giveNotice stops the instances that don't know the fence. None runs beside an index that is removed.
func (k *Keeper) giveNotice(ctx context.Context) error {
	if len(k.removed) > 0 {
		return nil
	}
	return k.Fence.GiveNotice(ctx)
}

// requireNoLetters returns an error while dead letters keep a new version from taking over. The old
// one serves meanwhile, and would outdate a search for duplicates. Package takeover names the letters.
func (k *Keeper) requireNoLetters(ctx context.Context) error {
	r, err := k.record(ctx)
	if err != nil || !r.Building {
		return err
	}
	marks, err := k.currentMarks(ctx)
	if err != nil {
		return err
	}
	_, open, err := k.Tables.OpenLetters(ctx, marks, 1)
	if err != nil || open == 0 {
		return err
	}
	k.state.work(nil)
	return lifecycle.Waiting("the indexes of a new version wait for its dead letters: see waltz dead list")
}

// established reports whether the tables and the fence have exactly the program's indexes.
func (k *Keeper) established() bool {
	isNew := func(ix *lookup) bool { return !k.Fence.Has(ix.recorded.Feature) }
	return !k.fresh && len(k.removed) == 0 && !slices.ContainsFunc(k.indexes, isNew)
}

// unchecked returns the unique indexes on which nobody relies yet.
func (k *Keeper) unchecked() []*lookup {
	return slices.DeleteFunc(slices.Clone(k.indexes), func(ix *lookup) bool {
		return !ix.Unique || k.Fence.Has(ix.recorded.Feature)
	})
}

// catchUpWithLog waits until the tables and the fence are current, if the instance applies.
func (k *Keeper) catchUpWithLog(ctx context.Context) error {
	if len(k.removed) == 0 {
		if _, err := k.Tables.CatchUp(ctx); err != nil {
			return err
		}
	}
	return k.Fence.Refresh(ctx)
}

// mayWork returns an error if the instance is fenced. Its seal would stop the release that serves.
func (k *Keeper) mayWork() error {
	if err := k.Fence.Refusal(); err != nil {
		return lifecycle.Blocked{Reason: err}
	}
	return nil
}

// edit runs one step, while no batch is applied. change may be called several times.
func (k *Keeper) edit(ctx context.Context, change func(ctx context.Context, tx model.View, r *registry.Record) error) error {
	return k.Tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
		return k.Metadata.Edit(ctx, tx, func(r *registry.Record) error { return change(ctx, tx, r) })
	})
}

// reader calls do with a snapshot.
type reader func(ctx context.Context, do func(ctx context.Context, v model.View) error) error

// record returns the deploy metadata as it is now.
func (k *Keeper) record(ctx context.Context) (r *registry.Record, err error) {
	err = k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) error {
		r, err = k.Metadata.Read(ctx, v)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the state of the indexes: %w", err)
	}
	return r, nil
}
