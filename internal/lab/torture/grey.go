package torture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/waltz"
)

// A grey failure leaves a process alive, and of no use. These faults last until every partition has
// made progress in spite of them.

const (
	// progressMax is how long a partition may stand still. It is far above the usual pause, since the
	// machine is busy. A fault that is not noticed makes a pause without an end.
	progressMax = 45 * time.Second
	// greyMin is how long a fault lasts before progress counts: what was under way is done by then.
	greyMin = 2 * time.Second
)

// despite makes a fault, and demands that all partitions go on while it lasts. The client that asks was
// connected before. end is called even if begin has failed.
func (r *run) despite(ctx context.Context, begin, end func() error) error {
	patient, cancel := context.WithTimeoutCause(ctx, 2*progressMax, errors.New("no progress"))
	defer cancel()
	c, err := dial(patient, r.cluster.Address, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	if err = r.progress(patient, c); err == nil {
		began := time.Now()
		if err = errors.Join(begin(), retry.Sleep(ctx, greyMin)); err == nil {
			err = r.progress(ctx, c)
		}
		if err != nil {
			out, _ := r.command(ctx, "cluster", "status", "--zk", r.cluster.ZooKeeper.Address)
			r.say("waltz cluster status:\n%s", out)
		}
		r.say("the fault ends after %s", time.Since(began).Round(time.Millisecond))
		err = errors.Join(err, end())
	}
	if err = errors.Join(err, c.Close()); err != nil {
		return err
	}
	return r.healthy(ctx)
}

// progress waits until each partition has committed more than it has now.
func (r *run) progress(ctx context.Context, c *waltz.Client) error {
	ctx, cancel := context.WithTimeout(ctx, progressMax)
	defer cancel()
	for p := range waltz.Partition(r.Partitions) {
		first, err := c.HighWaterMark(ctx, p)
		for now := first; err == nil && now == first; {
			if err = retry.Sleep(ctx, statusEvery/10); err == nil {
				now, err = c.HighWaterMark(ctx, p)
			}
		}
		if err != nil {
			return fmt.Errorf("partition %d has made no progress in %s, though a server and a majority of its storages are sound: %w", p, progressMax, err)
		}
	}
	return nil
}

// owner returns the server of a random partition.
func (r *run) owner(ctx context.Context, rng *rand.Rand) (*localcluster.Process, error) {
	owners, err := r.settledOwners(ctx)
	if err != nil {
		return nil, err
	}
	name := owners[rng.IntN(len(owners))].Server
	return r.cluster.Servers[slices.IndexFunc(r.cluster.Servers, func(p *localcluster.Process) bool { return p.Name == name })], nil
}

// oneWay returns a cut in one direction, or in both.
func oneWay(rng *rand.Rand) tcplink.Trouble {
	way := rng.IntN(3)
	return tcplink.Trouble{Mute: way != 0, Deaf: way != 1}
}

// link returns the link to a process.
func (r *run) link(name string) *tcplink.Link {
	return r.links[slices.IndexFunc(r.cluster.Links, func(l localcluster.Link) bool { return l.Name == name })]
}

// despiteLinks is despite for a fault of links. It reports whether the links have harmed something.
func (r *run) despiteLinks(ctx context.Context, t tcplink.Trouble, names ...string) (bool, error) {
	set := func(t tcplink.Trouble) func() error {
		return func() error {
			for _, name := range names {
				r.link(name).Set(t)
			}
			return nil
		}
	}
	before := r.harmed()
	err := r.despite(ctx, set(t), set(tcplink.Trouble{}))
	return r.harmed() > before, err
}

func (r *run) cutOffServer(ctx context.Context, rng *rand.Rand) (bool, error) {
	p, err := r.owner(ctx, rng)
	if err != nil {
		return false, err
	}
	t := oneWay(rng)
	t.From, _ = p.Pid()
	var storages []string
	for _, i := range rng.Perm(r.Storages)[rng.IntN(2):] { // all, or all but one
		storages = append(storages, r.cluster.Storages[i].Name)
	}
	r.say("the connections of %s to %v have %+v", p.Name, storages, t)
	return r.despiteLinks(ctx, t, storages...)
}

func (r *run) hideServer(ctx context.Context, rng *rand.Rand) (bool, error) {
	p, err := r.owner(ctx, rng)
	if err != nil {
		return false, err
	}
	t := oneWay(rng)
	r.say("link %s has %+v", p.Name, t)
	return r.despiteLinks(ctx, t, p.Name)
}

func (r *run) freezeServer(ctx context.Context, rng *rand.Rand) (hit bool, err error) {
	p, err := r.owner(ctx, rng)
	if err != nil {
		return false, err
	}
	r.say("%s is stopped", p.Name)
	pid, _ := p.Pid()
	err = r.despite(ctx, func() error { return p.Signal(process.Pause) }, func() error {
		hit = process.Paused(pid)
		return p.Signal(process.Resume)
	})
	return hit, err
}

// slowStorage lets a storage run only in short spells, so that each of its writes takes as long as
// on a dying disk.
func (r *run) slowStorage(ctx context.Context, rng *rand.Rand) (hit bool, err error) {
	p, slow := r.cluster.Storages[rng.IntN(r.Storages)], between(rng, 300*time.Millisecond, 1500*time.Millisecond)
	r.say("%s runs for %s in every %s", p.Name, slow/20, slow)
	pid, _ := p.Pid()
	lasts, end := context.WithCancel(ctx)
	defer end()
	ended := make(chan error, 1)
	stutter := func() (err error) {
		for err == nil && lasts.Err() == nil {
			err = process.Signal(pid, process.Pause)
			_ = retry.Sleep(lasts, slow) // the loop looks at it
			hit = hit || process.Paused(pid)
			err = errors.Join(err, process.Signal(pid, process.Resume))
			_ = retry.Sleep(lasts, slow/20)
		}
		return err
	}
	err = r.despite(ctx, func() error {
		go func() { ended <- stutter() }()
		return nil
	}, func() error {
		end()
		return <-ended
	})
	return hit, err
}

// misconfigureServer starts a server again, with an address at which it is not: that of another
// server, as from a copied file, or that of a storage.
func (r *run) misconfigureServer(ctx context.Context, rng *rand.Rand) (bool, error) {
	order := rng.Perm(r.Servers)
	p, other := r.cluster.Servers[order[0]], r.cluster.Servers[order[1]].Name
	if rng.IntN(2) == 0 {
		other = r.cluster.Storages[0].Name
	}
	r.say("%s is started again with the address of %s", p.Name, other)
	with := func(args []string) func() error {
		return func() error {
			if err := p.Stop(); err != nil {
				return err
			}
			p.Args = args
			return p.Start()
		}
	}
	err := r.despite(ctx, with(append(slices.Clone(p.Args), "--advertise", r.link(other).Address())), with(p.Args))
	return err == nil, err
}

// whyNot returns why this run can't have a fault, or "".
func (o *Options) whyNot(f Fault) string {
	switch {
	case o.database != nil:
		return o.database.whyNot(f)
	case slices.Contains([]Fault{CutOffServer, HiddenServer, FrozenServer, WrongAddress}, f) && o.Servers < 2:
		return "it needs at least 2 servers, so that one can take over"
	case (f == KillBackup || f == ArchiveAway) && o.Retention == "":
		return "it needs --retention, so that there is an archive"
	case f == SlowStorage && o.Storages < 3:
		return "it needs at least 3 storages, so that a majority is left"
	case f == CutOffServer && !process.SeesSockets():
		return "it needs Linux, to tell the connections of one server from the others"
	}
	return ""
}
