package samples

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

const (
	startWait   = time.Second // for the log, before the first batch
	refreshWait = time.Minute // for the log, later
	pauseMin    = 2 * time.Second
	pauseMax    = 5 * time.Minute
)

// Start reads the stored samples, and then refreshes them in the background. Call it before the first batch.
// No error of the keeper ends the instance.
func (k *Keeper) Start(ctx context.Context) (stop func()) {
	if len(k.Program.Tables) == 0 {
		return func() {}
	}
	record, u, err := k.review(ctx, startWait)
	return parallel.Start(ctx, func(ctx context.Context) {
		job := retry.Job{Name: "refresh the samples that show edited functions", Logger: k.Logger, Pauses: retry.Backoff{Min: pauseMin, Max: 10 * pauseMin}}
		defer job.Reset()
		for pause := pauseMin; ; pause = min(4*pause, pauseMax) {
			if u != nil {
				err = k.complete(ctx, record, u)
			}
			if err != nil {
				pause = job.Failed(ctx, err)
			} else {
				job.Reset()
			}
			if retry.Sleep(ctx, pause) != nil {
				return
			}
			reported := u == nil && err == nil
			record, u, err = k.review(ctx, refreshWait)
			if u == nil && err == nil && !reported {
				k.Logger.Warn("a function of this program differs from the function that has written the tables: run plan for the remedy")
			}
		}
	})
}

// review checks the stored samples, and returns how they must change. The update is nil after an error, and
// if the program is edited.
func (k *Keeper) review(ctx context.Context, wait time.Duration) (record *registry.Record, _ *update, _ error) {
	record, err := k.Metadata.Stored(ctx, k.Tables)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	report, err := Check(ctx, k.Release, &record.Functions)
	if err != nil {
		return nil, nil, err
	}
	return record, k.adopt(report), nil
}

// adopt replaces what the keeper remembers, because the database may have lost samples.
func (k *Keeper) adopt(report *Report) *update {
	k.mu.Lock()
	defer k.mu.Unlock()
	u := &update{unstable: report.Unstable}
	for _, c := range report.all {
		if c.differs && k.agreed[c.digests] {
			u.unstable = append(u.unstable, c.chain.last().kind)
		}
	}
	if slices.ContainsFunc(report.Edited, func(e Edit) bool { return !slices.Contains(u.unstable, e.Kind) }) {
		k.coverage = nil
		return nil
	}
	first := k.coverage == nil
	k.coverage = newCoverage()
	clear(k.agreed)
	for _, b := range k.budgets {
		b.samples = 0
	}
	for _, c := range report.all {
		if c.chain == nil || c.differs || c.outcome.failed {
			u.removed = append(u.removed, c)
			continue
		}
		if c.now != c.digests && c.fence == k.Fence { // the declarations have changed
			u.removed = append(u.removed, c)
			k.addLocked(u, c.chain, c.now)
		}
		if first {
			k.Sampled(c.chain.String())
		}
		k.agreed[c.digests] = true
		k.budgetLocked(c.chain.last().function()).samples++
		k.coverage.learn(c.chain.last().function(), c.outcome)
		k.coverage.remember(c.chain, c.outcome)
	}
	maps.DeleteFunc(k.budgets, func(_ replay.Function, b *budget) bool { return b.samples == 0 })
	return u
}

// complete adds samples from the log if some are lacking, and stores the update.
func (k *Keeper) complete(ctx context.Context, record *registry.Record, u *update) error {
	erased := len(record.Functions.Builds) == 0
	changed := k.store(&record.Functions, *u)
	lacks := func(kind *model.Kind) bool {
		_, used := record.Has(kind.Header, "")
		return used && kind.Write != nil && len(record.Functions.Samples[kind.Header]) == 0 && !record.Functions.IsUnstable(kind.Header, k.Fence)
	}
	if (!k.seeded || erased || changed) && slices.ContainsFunc(k.Program.Kinds, lacks) {
		if err := k.seed(ctx, record, u); err != nil {
			return err
		}
		k.seeded = true
		changed = k.store(&record.Functions, *u) || changed
	}
	if !changed {
		return nil
	}
	return k.Metadata.Change(ctx, k.Tables, func(r *registry.Record) { k.store(&r.Functions, *u) })
}

// seedsMax is how many of the last transactions are searched for samples, in all partitions together.
const seedsMax = 4096

// seed takes samples of transactions that the tables have applied before.
func (k *Keeper) seed(ctx context.Context, record *registry.Record, u *update) error {
	ctx, cancel := context.WithTimeout(ctx, refreshWait)
	defer cancel()
	var marks []viewstate.Mark
	letters := map[replay.Position]bool{}
	err := k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) (err error) {
		state := viewstate.On(v.Conn(), v.Dialect)
		if marks, err = state.Marks(ctx, viewstate.Service(k.Service)); err != nil {
			return err
		}
		return state.EachLetter(ctx, viewstate.Service(k.Service), func(l viewstate.Letter) {
			letters[replay.Position{Partition: l.Partition, ID: l.ID}] = true
		})
	})
	offer := func(c *waltz.Committed) {
		if !letters[replay.Position{Partition: c.Partition, ID: c.ID}] {
			k.offer(u, c)
		}
	}
	marks = slices.DeleteFunc(marks, func(m viewstate.Mark) bool { return m.Applied == 0 })
	for i := 0; err == nil && i < len(marks); i++ {
		err = k.readSeeds(ctx, record, marks[i], seedsMax/len(marks), offer)
	}
	return err
}

// readSeeds offers the first transaction of each kind in a partition, and the partition's last n transactions.
func (k *Keeper) readSeeds(ctx context.Context, record *registry.Record, m viewstate.Mark, n int, offer func(*waltz.Committed)) error {
	p := m.Partition
	if err := k.Fences.Reach(ctx, p, m.HighWaterMark); err != nil {
		return err
	}
	bounds, err := k.Log.Bounds(ctx, p)
	if err != nil {
		return err
	}
	from := max(bounds.LocalStart, m.HighWaterMark-waltz.ID(n))
	var ids []waltz.ID
	for _, kind := range record.Kinds {
		if id, has := kind.Samples[p]; has && id < from {
			ids = append(ids, id)
		}
	}
	firsts, err := k.fetchLocal(ctx, p, ids)
	if err != nil {
		return err
	}
	for i := range firsts {
		offer(&firsts[i])
	}
	for c, err := range k.Log.Read(ctx, p, from, m.HighWaterMark) {
		if err != nil {
			return err
		}
		offer(&c)
	}
	return nil
}

// offer may sample an old transaction, unless another function may have applied the transaction.
func (k *Keeper) offer(u *update, c *waltz.Committed) {
	f := replay.Function{Kind: k.Program.ByHeader[c.Header], Fence: k.Fences.History(c.Partition).At(c.ID).Number}
	if f.Kind == nil || f.Fence > k.Fence {
		return
	}
	if f.Fence < k.Fence && f.Kind.Under(f.Fence) == f.Kind { // the program may lack a Before, and a plan will ask for it
		return
	}
	parsed, err := replay.Parse(f, c)
	if err != nil || k.Signature.Exact(c) && replay.OtherKeys(c, parsed) {
		return
	}
	k.choose(u, []*model.Transaction{{Committed: *c, Parsed: parsed, Fence: f.Fence}})
}
