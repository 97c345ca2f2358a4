// Package peers connects an instance with the other services of its log. A [Member] publishes the instance's build
// and samples, and asks before the first use of each part. Package contract has the rules.
//
// A log works without its metadata, and so does a service as far as that is safe: only a new build, or a first use,
// that may concern another service waits for it. If the log can't keep the declarations at all, nothing is checked.
package peers

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/digests"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

// Options describe an instance.
type Options struct {
	Build   *contract.Build
	Log     contract.Log
	Cache   *contract.Cache // of Log; nil: a new one
	Sampler *samples.Sampler
	Digests *digests.Recorder
	Fenced  func() bool
	Note    func(context.Context, func(*registry.Observed)) error // changes the deploy metadata, or returns [registry.ErrBusy]
	Logger  *warnings.Log

	// MayBeCopy reports whether the log may be a copy of production's, as in staging.
	MayBeCopy func(context.Context) bool
	// Discards reads what operators have discarded in the tables. It is called only beside other copies.
	Discards func(context.Context) ([]contract.DiscardGroup, error)
}

// Member is an instance in the catalog of its log. All methods may be called concurrently.
type Member struct {
	Options
	instance string
	wake     chan struct{}
	offers   chan string
	record   *registry.Record // Join sets it, before the first claim
	noted    bool             // the deploy metadata has HasPeers; only Run uses it

	unstoredSite string // Identify has not read it back yet; after Open, only Run uses it
	stray        contract.Stray
	locate       func(context.Context) ([]string, error) // nil unless the instance has a site

	build  atomic.Pointer[contract.Build] // with its samples; Join sets it, and from then on Run
	joined atomic.Bool
	served atomic.Bool
	away   atomic.Bool // the last attempt has not reached the catalog

	refused atomic.Pointer[retry.Failure] // nil unless the catalog has refused the last renewal for good

	database   atomic.Pointer[contract.Database] // without instances
	identified atomic.Bool                       // the database has answered with its identity
	raises     atomic.Bool                       // the instance has joined in order to raise the fence
	last       atomic.Pointer[contract.Catalog]  // as it was last read; its Writes and Waits belong to the running claim

	mu     sync.Mutex // for those who replace known
	known  atomic.Pointer[knowledge]
	claims chan *refusing // has a value while no claim runs
}

const (
	// metadataWait is how long a start, a stop or a decision waits for the catalog.
	metadataWait = 2 * time.Second
	// samplesWait is how long a new build and the background work wait for the transactions of samples.
	samplesWait = 5 * time.Second
	offersMax   = 1024
)

// NewMember returns a member that has not joined yet.
func NewMember(o Options) *Member {
	o.Cache = cmp.Or(o.Cache, new(contract.Cache))
	m := &Member{
		Options: o, instance: rand.Text()[:8],
		wake: make(chan struct{}, 1), offers: make(chan string, offersMax), claims: make(chan *refusing, 1),
	}
	m.build.Store(o.Build)
	m.known.Store(&knowledge{})
	m.database.Store(&contract.Database{})
	m.last.Store(&contract.Catalog{})
	m.claims <- nil
	return m
}

// Seen is what the checks of Open have learnt.
type Seen struct {
	Catalog *contract.Catalog // nil if it could not be read
	Record  *registry.Record  // of the serving tables
	Veteran bool              // see contract.Candidate

	Database contract.Database // its identity is only a proposal: see [Member.Identify]
	Places   []string          // that the deploy metadata of any version has
	Restarts bool              // the build has served on these tables
	Raises   bool              // it must raise the fence, which only the running instance knows
}

// NeedsCheck reports whether a build is new, and not alone on its log. c may be nil.
func NeedsCheck(c *contract.Catalog, b *contract.Build) bool {
	return c != nil && c.Listed(b) == nil && len(c.Others(b.Service)) > 0
}

// Unusable reports whether an error of the catalog will stay, as with a newer format or a missing permission.
func Unusable(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, waltz.ErrInvalid)
}

// Prepare starts the digests, because an instance catches up before it joins. c may be nil.
func (m *Member) Prepare(c *contract.Catalog) {
	if c != nil {
		m.Digests.Learn(c, m.resident())
	}
}

// Join publishes the build, or returns a *model.Stop if it contradicts another service. Of two builds that join at the
// same moment, the later one is checked against the earlier one.
func (m *Member) Join(ctx context.Context, seen Seen) error {
	if m.joined.Load() {
		return nil
	}
	m.record = cmp.Or(seen.Record, &registry.Record{})
	m.raises.Store(seen.Raises)
	seen.Database = *m.database.Load()
	if seen.Catalog != nil {
		m.last.Store(seen.Catalog)
		m.learn(seen.Catalog, nil)
	}

	// A new database has no samples of its own, so only the other databases can show an edited function.
	newCopy := !seen.Veteran && len(m.last.Load().Protected(m.resident())) > 0
	checked := newCopy || NeedsCheck(seen.Catalog, m.Build)
	wait := metadataWait
	if checked {
		wait += 2 * samplesWait
	}

	err := m.update(ctx, wait, func(ctx context.Context, c *contract.Catalog) error {
		var unread error
		sampled := func() *contract.Build {
			unread = m.sample(ctx, c, wait/2)
			return m.build.Load()
		}
		if err := errors.Join(c.CheckRoot(m.Build.Keys), seen.CheckDatabases(c, m.Build, sampled)); err != nil {
			checked = true
			return &model.Stop{Text: err.Error()}
		}
		if newCopy && unread != nil && !errors.Is(unread, waltz.ErrTrimmed) {
			return unread
		}
		if NeedsCheck(c, m.Build) {
			checked = true
			_ = m.sample(ctx, c, samplesWait)
			verdict := c.Admit(contract.Candidate{Build: m.build.Load(), Veteran: seen.Veteran, New: !seen.Restarts})
			if len(verdict.Refused) > 0 {
				return &model.Stop{Text: xslices.Join(verdict.Refused, "\n", contract.Conflict.String)}
			}
		}
		m.inherit(c)
		m.signOn(c)
		return nil
	})
	if err != nil && checked && !Unusable(err) {
		return err
	}

	m.joined.Store(true)
	m.Wake()
	return nil
}

// inherit keeps the chains of the build's predecessors for the next samples. A stopped predecessor leaves the catalog
// as soon as this build serves, and only its old transactions can show what a Before has changed.
func (m *Member) inherit(c *contract.Catalog) {
	if len(c.Others(m.Build.Service)) > 0 {
		return // Join has sampled them
	}

	for _, chain := range c.Chains() {
		m.keep(chain)
	}
}

// Begin records that the build serves. From then on it counts even while it is stopped.
func (m *Member) Begin(ctx context.Context) {
	m.served.Store(true)
	if !m.away.Load() {
		_ = m.update(ctx, metadataWait, func(_ context.Context, c *contract.Catalog) error { // Run tries again
			m.signOn(c)
			return nil
		})
	}
	m.Wake() // a rebuild may have digests that keep a difference open
}

// Offer proposes the chain of a sample for publication.
func (m *Member) Offer(chain string) {
	m.keep(chain)
	m.Wake()
}

func (m *Member) keep(chain string) {
	select {
	case m.offers <- chain:
	default:
	}
}

// Wake makes Run look at the catalog now.
func (m *Member) Wake() { parallel.Wake(m.wake) }

// Run keeps the instance's entry current until ctx ends. It also repairs what a failover or a
// restore of the log has lost.
func (m *Member) Run(ctx context.Context) {
	ticker := time.NewTicker(contract.RenewEvery)
	defer ticker.Stop()

	for {
		select {
		case <-ticker.C:
			m.Identify(ctx, *m.database.Load(), m.unstoredSite)
		case <-m.wake:
		case <-ctx.Done():
			return
		}
		m.renew(ctx, 2*samplesWait, !m.Fenced())
	}
}

// Leave signs off. Call it after Run and the applier have ended, so that a rolling deploy leaves no window unchecked.
func (m *Member) Leave(ctx context.Context) { m.renew(context.WithoutCancel(ctx), metadataWait, false) }

func (m *Member) renew(ctx context.Context, wait time.Duration, serving bool) {
	if !m.joined.Load() {
		return
	}

	publishes := m.served.Load() && m.identified.Load()
	discards := m.readDiscards(ctx, wait/2)
	err := m.update(ctx, wait, func(ctx context.Context, c *contract.Catalog) error { // the status shows unreachable metadata
		if serving || c.Listed(m.Build) != nil {
			_ = m.sample(ctx, c, wait/2)
			m.signOn(c)
		}
		if publishes {
			m.Digests.Publish(c, m.resident().Copy(), !serving)
		}
		if publishes && discards != nil {
			c.Comparison.SetDiscards(*discards)
		}
		if !serving {
			c.SignOff(m.Build, m.instance)
		}
		return nil
	})
	if publishes && err == nil {
		m.Digests.Published()
	}
	m.noteRefusal(err)

	hasPeers := len(m.known.Load().others) > 0 || len(m.last.Load().Protected(m.resident())) > 0
	if !m.noted && hasPeers {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		m.noted = m.Note(ctx, func(o *registry.Observed) { o.HasPeers = true }) == nil
	}
}

// readDiscards returns nil if no copy needs them, or if the database does not answer. The next renewal tries again.
func (m *Member) readDiscards(ctx context.Context, wait time.Duration) *contract.Discards {
	r := m.resident()
	alone := len(m.known.Load().others) == 0 && len(m.last.Load().Entry(r.Service).Peers(r.In)) == 0
	if alone || m.Discards == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	groups, err := m.Discards(ctx)
	if err != nil {
		return nil
	}
	return &contract.Discards{Copy: r.Copy(), Groups: groups}
}

// update changes the catalog within a time limit, and learns from it.
func (m *Member) update(ctx context.Context, wait time.Duration, change func(context.Context, *contract.Catalog) error) error {
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	c, err := m.Cache.Update(limited, finishing{m.Log}, func(c *contract.Catalog) error { return change(limited, c) })
	if ctx.Err() == nil {
		m.away.Store(err != nil && !Unusable(err))
	}
	if Unusable(err) {
		m.Logger.Once("declarations", "", "the service can't publish its declarations, so other services on the log don't take it into account", "error", err)
	}
	if c != nil && (err == nil || Unusable(err)) {
		m.learn(c, nil)
		m.last.Store(c)
		m.Digests.Learn(c, m.resident())
	}
	return err
}

// signOn adds the instance to a catalog, with all uses that it has been allowed.
func (m *Member) signOn(c *contract.Catalog) {
	b := *m.build.Load()
	b.Served = m.served.Load()
	c.SignOn(&b, m.instance, time.Now())
	m.attend(c)

	s := c.Service(b.Service)
	s.Writes = xslices.AppendNew(s.Writes, slices.Collect(maps.Keys(m.known.Load().allowed))...)
}

// sample adds the samples of new chains to the build. What it can't read is left for the next call.
func (m *Member) sample(ctx context.Context, c *contract.Catalog, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	var offered []string
	for len(m.offers) > 0 {
		offered = append(offered, <-m.offers)
	}

	// Only a comparison with another service or database is worth a read of the archive.
	compares := len(c.Others(m.Build.Service)) > 0 || len(c.Protected(m.resident())) > 0
	added, err := m.Sampler.Sample(ctx, c.Chains(), offered, compares)
	for i := 0; err != nil && i < len(offered); i++ {
		m.keep(offered[i])
	}

	b := *m.build.Load()
	maps.Copy(added, b.Samples)
	b.Samples = added
	m.build.Store(&b)
	return err
}
