package samples

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

// Log is what samples need of the log.
type Log interface {
	Bounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error)
	Fetch(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error)
	Read(ctx context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error]
}

// Release is a program with its log.
type Release struct {
	Program *model.Program
	Fence   int
	Build   string // see executable.Name
	Log     Log

	cold bool // it may read the log's archive
}

// Edit is a function that contradicts a sample.
type Edit struct {
	replay.Function
	At      replay.Position
	Earlier []string // other kinds that have made the sample's rows, and may be the edited ones instead
}

// Report is the result of [Check].
type Report struct {
	Edited []Edit
	// Disputed has the samples of other executables that the release contradicts, although it has run before.
	Disputed []Edit
	// Corrected has the functions that give other rows than another version has. Only [CheckKeys] finds some.
	Corrected []Edit
	Unstable  []*model.Kind // their functions are not deterministic
	Matching  map[replay.Position]bool

	all []*checked
}

// checked is a stored sample, with what the release makes of it.
type checked struct {
	*sample
	header  waltz.Header
	chain   chain // nil if a transaction is no longer on the storage nodes
	outcome *outcome
	now     digests
	differs bool
}

// confirmations is how often a function must repeat a result before it counts as edited. Two
// iterations over a small map have the same order most of the time.
const confirmations = 64

// Check compares a release with the samples of its own tables. It reads nothing from the log's archive.
func Check(ctx context.Context, r Release, stored *registry.Functions) (*Report, error) {
	return r.check(ctx, stored, r.Fence, func(c *checked) bool { return c.otherValues() || r.otherKeys(c) })
}

// CheckKeys compares a release with the samples of another version. Versions may write other values. But
// under one Fence they must name the same rows, and accept the same transactions.
func CheckKeys(ctx context.Context, r Release, stored *registry.Functions) (*Report, error) {
	return r.check(ctx, stored, math.MaxInt, r.otherKeys)
}

func (c *checked) otherValues() bool {
	return c.digests.contradicts(&c.now, required) || c.digests.contradicts(&c.now, nullable)
}

func (r *Release) otherKeys(c *checked) bool {
	return c.fence == r.Fence && c.last().fence == r.Fence && c.digests.contradicts(&c.now, keys)
}

func (r *Release) check(ctx context.Context, stored *registry.Functions, fenceMax int, differs func(*checked) bool) (*Report, error) {
	all, unread := r.load(ctx, stored, fenceMax)
	report := &Report{Matching: map[replay.Position]bool{}, all: all}
	for _, k := range r.Program.Kinds {
		if stored.IsUnstable(k.Header, r.Fence) {
			report.Unstable = append(report.Unstable, k)
		}
	}
	var clocked []*model.Kind
	for _, c := range all {
		if c.chain == nil {
			continue
		}
		c.outcome = c.chain.evaluate()
		c.now = c.chain.digest(c.outcome)
		c.differs = differs(c)
		blind := slices.ContainsFunc(c.outcome.changes, (*change).lacksRow)
		report.Matching[c.last().Position] = c.now == c.digests && !blind
		switch {
		case slices.ContainsFunc(c.chain, report.explains):
		case !c.differs:
			if c.otherValues() {
				report.Corrected = append(report.Corrected, c.edit())
			}
		case c.chain.readsClock():
			clocked = append(clocked, c.chain.last().kind)
		case c.chain.varies(c.now, confirmations):
			report.Unstable = append(report.Unstable, c.chain.last().kind)
		case c.build != r.Build && slices.Contains(stored.Builds, r.Build):
			report.Disputed = append(report.Disputed, c.edit())
		default:
			report.Edited = append(report.Edited, c.edit())
		}
	}
	report.Edited = slices.DeleteFunc(report.Edited, func(e Edit) bool { return slices.Contains(report.Unstable, e.Kind) })
	for _, k := range clocked { // a row may have today's date by chance
		if !slices.ContainsFunc(report.Edited, func(e Edit) bool { return e.Kind == k }) {
			report.Unstable = xslices.AppendNew(report.Unstable, k)
		}
	}
	if len(report.Edited) > 0 { // the verdict needs no other partition
		unread = nil
	}
	return report, unread
}

// explains reports whether the function of a transaction is already known to differ.
func (r *Report) explains(l *link) bool {
	same := func(e Edit) bool { return e.Function == l.function() }
	return slices.Contains(r.Unstable, l.kind) || slices.ContainsFunc(r.Edited, same) || slices.ContainsFunc(r.Disputed, same)
}

func (c *checked) edit() Edit {
	e := Edit{Function: c.chain.last().function(), At: c.last().Position}
	for _, l := range c.chain {
		if l.kind != e.Kind {
			e.Earlier = xslices.AppendNew(e.Earlier, l.kind.Name)
		}
	}
	return e
}

// load returns the samples of programs up to a Fence. Short chains come first, because they show best
// which function differs. After an error, the samples of some partitions lack their chains.
func (r *Release) load(ctx context.Context, stored *registry.Functions, fenceMax int) (all []*checked, _ error) {
	wanted := map[waltz.Partition][]waltz.ID{}
	for _, k := range r.Program.Kinds {
		for _, s := range xslices.Map(stored.Samples[k.Header], parseSample) {
			if s == nil || s.fence > fenceMax {
				continue
			}
			all = append(all, &checked{sample: s, header: k.Header})
			for _, st := range s.steps {
				wanted[st.Partition] = append(wanted[st.Partition], st.ID)
			}
		}
	}
	found, err := r.fetchAll(ctx, wanted)
	for _, c := range all {
		c.chain = r.chainOf(c.steps, found)
	}
	slices.SortStableFunc(all, func(a, b *checked) int { return cmp.Compare(len(a.steps), len(b.steps)) })
	return all, err
}

func (r *Release) chainOf(steps []step, found map[replay.Position]*waltz.Committed) (all chain) {
	for _, st := range steps {
		c := found[st.Position]
		if c == nil || r.Program.ByHeader[c.Header] == nil {
			return nil
		}
		all = append(all, newLink(r.Program.ByHeader[c.Header], st.fence, c))
	}
	return all
}

// fetchAll returns the transactions of the partitions that answer, and the errors of the others.
func (r *Release) fetchAll(ctx context.Context, wanted map[waltz.Partition][]waltz.ID) (map[replay.Position]*waltz.Committed, error) {
	lists := make([][]waltz.Committed, len(wanted))
	errs := make([]error, len(wanted))
	var fetching sync.WaitGroup
	for i, p := range slices.Sorted(maps.Keys(wanted)) {
		fetching.Go(func() { lists[i], errs[i] = r.fetchLocal(ctx, p, wanted[p]) })
	}
	fetching.Wait()
	found := map[replay.Position]*waltz.Committed{}
	for _, c := range slices.Concat(lists...) {
		found[replay.Position{Partition: c.Partition, ID: c.ID}] = &c
	}
	return found, errors.Join(errs...)
}

// fetchLocal returns those of some transactions that the storage nodes have. It changes ids.
func (r *Release) fetchLocal(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error) {
	bounds, err := r.Log.Bounds(ctx, p)
	if err != nil {
		return nil, err
	}
	ids = slices.DeleteFunc(ids, func(id waltz.ID) bool { return id < bounds.LocalStart && !r.cold || id > bounds.HighWaterMark })
	slices.Sort(ids)
	return r.Log.Fetch(ctx, p, slices.Compact(ids))
}
