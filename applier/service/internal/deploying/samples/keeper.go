package samples

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// Metadata is the deploy metadata.
type Metadata interface {
	Stored(ctx context.Context, tables *store.Store) (*registry.Record, error)
	Change(ctx context.Context, tables *store.Store, change func(*registry.Record)) error
	AmendFunctions(ctx context.Context, tx model.View, change func(*registry.Functions) bool) error
}

// Fences knows the records of the service's fence.
type Fences interface {
	Reach(ctx context.Context, p waltz.Partition, id waltz.ID) error
	History(p waltz.Partition) *fence.History
}

// Options describe an instance.
type Options struct {
	Release
	Service   string
	Signature model.Signature
	Tables    *store.Store
	Metadata  Metadata
	Fences    Fences
	Sampled   func(chain string) // gets each sample for a [Sampler], and must not wait
	Logger    *slog.Logger
}

// Keeper takes the samples of one instance, and replaces samples that the log has trimmed.
type Keeper struct {
	Options
	perKind int  // samples at most
	seeded  bool // only the refreshing goroutine uses it

	mu       sync.Mutex // is never held during I/O
	coverage *coverage  // nil until the program is known to agree with the stored samples
	budgets  map[replay.Function]*budget
	agreed   map[digests]bool // results that this process has had
}

const (
	// samplesMax is shared by the kinds. Each batch reads the deploy metadata, so the samples must be small.
	samplesMax = 128
	perKindMin = 4
	perKindMax = 24
	buildsMax  = 16

	firstBytesMax = 256 << 10 // of any sampled transaction
)

// NewKeeper returns a keeper, which takes no samples before [Keeper.Start].
func NewKeeper(o Options) *Keeper {
	perKind := min(max(samplesMax/len(o.Program.Kinds), perKindMin), perKindMax)
	return &Keeper{Options: o, perKind: perKind, budgets: map[replay.Function]*budget{}, agreed: map[digests]bool{}}
}

// budget limits the transactions of a function that are evaluated once more.
type budget struct {
	samples int
	looks   int
	sizes   [256]bool // of the transactions that were looked at; another size is often another branch
	next    time.Time
}

const (
	firstLooks = 32
	lookEvery  = 100 * time.Millisecond
)

func (b *budget) allows(t *model.Transaction, now time.Time) bool {
	size := len(t.Committed.Data)
	seen := &b.sizes[(size+37*len(t.Writes))%len(b.sizes)]
	if *seen && b.looks >= firstLooks && now.Before(b.next) || size > firstBytesMax || size > linkBytesMax && b.samples > 0 {
		return false
	}
	*seen = true
	b.looks++
	b.next = now.Add(lookEvery)
	return true
}

func (k *Keeper) budgetLocked(f replay.Function) *budget {
	b := k.budgets[f]
	if b == nil {
		b = &budget{}
		k.budgets[f] = b
	}
	return b
}

// Applied takes samples of a batch, in the batch's SQL transaction and after its writes. So the first sample of
// a kind is as durable as the kind's first row. Most batches yield no sample, and then it runs no statement.
func (k *Keeper) Applied(ctx context.Context, tx model.View, batch []*model.Transaction) error {
	var u update
	k.choose(&u, batch)
	if u.empty() {
		return nil
	}
	return k.Metadata.AmendFunctions(ctx, tx, func(f *registry.Functions) bool { return k.store(f, u) })
}

// choose adds the samples that some transactions yield.
func (k *Keeper) choose(u *update, batch []*model.Transaction) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.coverage == nil {
		return
	}
	now := time.Now()
	for _, t := range batch {
		if t.Kind == nil || t.Kind.Write == nil || t.Committed.Stamp == 0 { // a dead letter has lost its request ID
			continue
		}
		f := replay.Function{Kind: k.Program.ByHeader[t.Kind.Header], Fence: t.Fence}
		if b := k.budgetLocked(f); b.samples < k.perKind && b.allows(t, now) {
			k.lookLocked(u, k.coverage.chainFor(newLink(f.Kind, f.Fence, &t.Committed), t.Writes), b)
		}
	}
}

func (k *Keeper) lookLocked(u *update, c chain, b *budget) {
	o := c.evaluate()
	if o.failed { // the function may refuse the row that stands in
		c = chain{c.last()}
		o = c.evaluate()
	}
	if o.failed {
		return
	}
	if k.coverage.learn(c.last().function(), o) {
		d := c.digest(o)
		if c.varies(d, 1) {
			u.unstable = append(u.unstable, c.last().kind)
			b.samples = k.perKind
			return
		}
		b.samples++
		k.addLocked(u, c, d)
	}
	k.coverage.remember(c, o)
}

func (k *Keeper) addLocked(u *update, c chain, d digests) {
	k.agreed[d] = true
	k.Sampled(c.String())
	s := &sample{fence: k.Fence, build: k.Build, digests: d, steps: xslices.Map(c, func(l *link) step { return l.step })}
	u.added = append(u.added, &checked{sample: s, header: c.last().kind.Header})
}

// update is a change of the stored samples. Other instances change them, too.
type update struct {
	added, removed []*checked
	unstable       []*model.Kind
}

func (u *update) empty() bool { return len(u.added)+len(u.removed)+len(u.unstable) == 0 }

// store makes an update, and reports whether anything has changed.
func (k *Keeper) store(f *registry.Functions, u update) (changed bool) {
	for _, c := range u.removed {
		if i := slices.Index(f.Samples[c.header], c.String()); i >= 0 {
			f.SetSamples(c.header, slices.Delete(f.Samples[c.header], i, i+1))
			changed = true
		}
	}
	for _, kind := range u.unstable {
		if !f.IsUnstable(kind.Header, k.Fence) {
			f.SetUnstable(kind.Header, k.Fence)
			changed = true
		}
	}
	for _, c := range u.added {
		if all, fits := k.makeRoom(f.Samples[c.header], c.last()); fits && !f.IsUnstable(c.header, k.Fence) {
			f.SetSamples(c.header, append(all, c.String()))
			changed = true
		}
	}
	if len(f.Samples) > 0 && !slices.Contains(f.Builds, k.Build) {
		f.Builds = append(f.Builds[max(0, len(f.Builds)+1-buildsMax):], k.Build)
		changed = true
	}
	return changed
}

// makeRoom returns the samples of a kind that stay beside a new sample. All fences get equal shares.
func (k *Keeper) makeRoom(all []string, added step) (_ []string, fits bool) {
	counts := map[int]int{}
	most, victim := 0, 0
	for i, s := range xslices.Map(all, parseSample) {
		if s == nil {
			continue
		}
		if s.last() == added {
			return nil, false
		}
		counts[s.last().fence]++
		if n := counts[s.last().fence]; n > most {
			most = n
			victim = i
		}
	}
	if len(all) < k.perKind {
		return all, true
	}
	own := counts[added.fence]
	return slices.Delete(slices.Clone(all), victim, victim+1), own == 0 || own+1 < most
}
