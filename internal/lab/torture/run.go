package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
)

// run is a running torture.
type run struct {
	Options
	cluster *localcluster.Cluster
	links   []*tcplink.Link
	clients []*clientProcess
	guard   *guard
	journal *os.File // a line for each fault
	began   time.Time
	end     time.Time // of the faults; not set without a Duration
	mounted string    // the small file system, or ""

	impossible map[Fault]string // faults that the machine does not allow, and why

	committed atomic.Int64
	stage     atomic.Pointer[string]
	alone     sync.RWMutex   // held for writing by faults that need a healthy cluster
	copies    int            // of ZooKeeper's data; guarded by alone
	ran       map[string]int // commands of waltz cluster status that were run; guarded by alone

	mu      sync.Mutex
	claimed map[string]bool // processes and links that have a fault now
	bag     []kind          // faults that come next
	drawn   uint64
	hits    map[Fault]int
	missed  map[Fault]int
}

// Torturer is a run that may tell how far it is.
type Torturer struct{ r *run }

// New prepares a run.
func New(o Options) (*Torturer, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	r := &run{Options: o, began: time.Now(), claimed: map[string]bool{}, ran: map[string]int{}, hits: map[Fault]int{}, missed: map[Fault]int{}}
	r.at("starting")
	return &Torturer{r}, nil
}

// at sets what the status line says.
func (r *run) at(stage string) { r.stage.Store(&stage) }

// Status returns a line that says how far the run is.
func (t *Torturer) Status() string {
	r := t.r
	r.mu.Lock()
	defer r.mu.Unlock()
	all, least := 0, -1
	for _, f := range r.Faults {
		all += r.hits[f]
		if least < 0 || r.hits[f] < least {
			least = r.hits[f]
		}
	}
	return fmt.Sprintf("%s: %s, %d transactions, %d faults, %d of each", time.Since(r.began).Round(time.Second), *r.stage.Load(), r.committed.Load(), all, max(least, 0))
}

// Run starts the cluster, breaks it, and checks everything. The error says why the run could not be
// finished. Broken promises are in the summary. All processes have ended when Run returns.
func (t *Torturer) Run(ctx context.Context) (s Summary, err error) {
	r, temporary := t.r, t.r.Dir == ""
	defer func() {
		s.Seed, s.Seconds, s.Dir = r.Seed, time.Since(r.began).Seconds(), r.Dir
		s.countFaults(r)
		if err != nil {
			s.Error = err.Error()
		}
		s.Passed = err == nil && len(s.Broken) == 0
		if s.Passed && temporary {
			s.Dir, err = "", os.RemoveAll(r.Dir)
		}
		if r.database != nil {
			if s.Passed {
				err = errors.Join(err, r.database.drop(ctx))
			}
			s.Schema = r.database.schema
		}
	}()
	if err := r.makeDir(); err != nil {
		return s, err
	}
	if r.journal, err = os.Create(filepath.Join(r.Dir, "torture.log")); err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, r.stop(), r.journal.Close()) }()
	if err := r.start(ctx); err != nil {
		return s, err
	}
	if err := r.awaitAppends(ctx); err != nil {
		return s, err
	}
	r.at("breaking things")
	if err := r.breakThings(ctx); err != nil {
		return s, err
	}
	r.at("everything must become healthy")
	if err := r.settle(ctx); err != nil {
		return s, err
	}
	r.at("checking")
	return s, r.check(ctx, &s)
}

func (r *run) makeDir() (err error) {
	if r.Dir == "" {
		r.Dir, err = os.MkdirTemp("", "waltz-torture-")
		return err
	}
	if r.Dir, err = filepath.Abs(r.Dir); err != nil {
		return err
	}
	return os.Mkdir(r.Dir, 0o755)
}

// say writes a line to the run's own log.
func (r *run) say(format string, args ...any) {
	fmt.Fprintf(r.journal, "%8.3f %s\n", time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

// plan prepares the place of the log.
func (r *run) plan(ctx context.Context) (err error) {
	if r.database != nil {
		if r.cluster, err = r.database.create(ctx, r.Partitions, slices.ContainsFunc(r.Faults, needsLink)); err == nil {
			r.say("the log is in the schema %s", r.database.schema)
		}
		return err
	}
	r.cluster, err = localcluster.New(localcluster.Options{
		Dir: r.Dir, Waltz: r.Waltz, Partitions: r.Partitions, Servers: r.Servers, Storages: r.Storages, Replicas: min(3, r.Storages), Links: true,
		Retention: r.Retention, Archive: r.archive(),
	})
	if err != nil {
		return err
	}
	if r.guard, err = startGuard(r.Waltz, r.Dir); err != nil {
		return err
	}
	if slices.Contains(r.Faults, FullDisk) {
		if err := r.mount(); err != nil && !slices.Contains(r.Optional, FullDisk) {
			return err
		} else if err != nil {
			r.leaveOut(FullDisk, err.Error())
		}
	}
	return nil
}

func (r *run) start(ctx context.Context) error {
	for _, f := range r.Faults {
		if why := r.whyNot(f); why != "" {
			r.leaveOut(f, why)
		}
	}
	if err := r.plan(ctx); err != nil {
		return err
	}
	for _, l := range r.cluster.Links {
		link, err := tcplink.Listen(l.Listen, l.To)
		if err != nil {
			return err
		}
		r.links = append(r.links, link)
	}
	if err := errors.Join(r.cluster.Start(ctx), r.healthy(ctx)); err != nil {
		return err
	}
	for i := range r.Clients {
		c := &clientProcess{name: fmt.Sprintf("client-%d", i+1), dir: r.Dir, waltz: r.Waltz, committed: &r.committed}
		c.job = Job{Log: r.cluster.Address, View: filepath.Join(r.Dir, c.name+".db"), Seed: r.Seed<<8 + uint64(i), Goroutines: r.InFlight, Locks: r.Locks}
		if err := c.start(false); err != nil {
			return err
		}
		r.clients = append(r.clients, c)
	}
	return nil
}

// leaveOut records that a fault is impossible.
func (r *run) leaveOut(f Fault, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.impossible == nil {
		r.impossible = map[Fault]string{}
	}
	r.impossible[f] = why
	r.Faults = slices.DeleteFunc(slices.Clone(r.Faults), func(one Fault) bool { return one == f })
}

// mount gives the first storage a small file system of its own.
func (r *run) mount() error {
	dir := filepath.Join(r.Dir, r.cluster.Storages[0].Name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	size := int64(512<<20) + 1000*r.Transactions
	if err := mountSmall(dir, size); err != nil {
		return fmt.Errorf("mount a small file system on %s: %w", dir, err)
	}
	r.mounted = dir
	return nil
}

// stop ends all processes.
func (r *run) stop() (err error) {
	for _, c := range r.clients {
		c.stop()
	}
	if r.cluster != nil {
		for _, p := range r.cluster.All() {
			err = errors.Join(err, p.Signal(process.Resume)) // a fault that was interrupted may have stopped it
		}
		err = errors.Join(err, r.cluster.Stop())
	}
	if r.guard != nil {
		err = errors.Join(err, r.guard.dismiss())
	}
	for _, l := range r.links {
		err = errors.Join(err, l.Close())
	}
	if r.mounted != "" {
		err = errors.Join(err, unmount(r.mounted))
	}
	return err
}

// lanes is how many faults may happen at the same time.
const lanes = 2

// breakThings makes faults until there were enough.
func (r *run) breakThings(ctx context.Context) error {
	if r.Duration > 0 {
		r.end = time.Now().Add(r.Duration)
	}
	g, ctx := errgroup.WithContext(ctx)
	for range lanes {
		g.Go(func() error {
			for !r.enough() {
				if err := r.next(ctx); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// enough reports whether the run has done what was asked for.
func (r *run) enough() bool {
	if r.Duration > 0 && time.Now().After(r.end) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.committed.Load() >= r.Transactions && !slices.ContainsFunc(r.Faults, func(f Fault) bool { return r.hits[f] < r.Hits })
}

// next makes the next fault.
func (r *run) next(ctx context.Context) error {
	k, rng := r.draw()
	if k.do == nil {
		return retry.Sleep(ctx, statusEvery) // no faults are wanted
	}
	hit, err := r.make(ctx, k, rng)
	if errors.Is(err, errBusy) {
		return retry.Sleep(ctx, statusEvery)
	}
	r.mu.Lock()
	if hit {
		r.hits[k.name]++
	} else {
		r.missed[k.name]++
	}
	r.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s: %w", k.name, err)
	}
	for _, c := range r.clients {
		if c.change.TryLock() { // else it is being killed
			err = errors.Join(err, c.failed())
			c.change.Unlock()
		}
	}
	return errors.Join(err, retry.Sleep(ctx, between(rng, 0, 500*time.Millisecond)))
}

func (r *run) make(ctx context.Context, k kind, rng *rand.Rand) (bool, error) {
	if !k.alone {
		r.alone.RLock()
		defer r.alone.RUnlock()
		return k.do(r, ctx, rng)
	}
	r.alone.Lock()
	defer r.alone.Unlock()
	if err := r.healthy(ctx); err != nil {
		return false, fmt.Errorf("before it: %w", err)
	}
	return k.do(r, ctx, rng)
}

// draw returns the next fault, and the random numbers that decide about it. Every fault comes once
// before one comes again.
func (r *run) draw() (kind, *rand.Rand) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drawn++
	rng := rand.New(rand.NewPCG(r.Seed, r.drawn))
	if len(r.bag) == 0 {
		for _, k := range kinds() {
			// If only faults are missing, those that have hit often enough would cost time.
			if slices.Contains(r.Faults, k.name) && (r.committed.Load() < r.Transactions || r.hits[k.name] < r.Hits) {
				r.bag = append(r.bag, k)
			}
		}
		rng.Shuffle(len(r.bag), func(i, j int) { r.bag[i], r.bag[j] = r.bag[j], r.bag[i] })
	}
	if len(r.bag) == 0 {
		return kind{}, rng
	}
	k := r.bag[0]
	r.bag = r.bag[1:]
	return k, rng
}

// finishMax is how long clients may take for what they still have to do.
const finishMax = 5 * time.Minute

// settle waits until the cluster is healthy, ends the appends, and lets all views reach the end of
// the log.
func (r *run) settle(ctx context.Context) error {
	if err := r.healthy(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, finishMax, fmt.Errorf("gave up after %s", finishMax))
	defer cancel()
	for _, toEnd := range []bool{false, true} {
		var g errgroup.Group
		for _, c := range r.clients {
			if toEnd {
				if err := c.start(true); err != nil {
					return err
				}
			}
			g.Go(func() error { return c.finish(ctx, !toEnd) })
		}
		if err := g.Wait(); err != nil {
			return err
		}
	}
	return nil
}
