package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
)

// kind is a kind of fault. do returns when the fault is over. It reports whether the fault has really
// hit something. An error means that the run itself, or the cluster, can't go on.
type kind struct {
	name  Fault
	what  string
	do    func(*run, context.Context, *rand.Rand) (hit bool, err error)
	alone bool // it begins and ends with a healthy cluster, and nothing else happens meanwhile
}

// errBusy means that all targets of a fault have other faults now.
var errBusy = errors.New("nothing is free")

// between returns a random time from a to b.
func between(rng *rand.Rand, a, b time.Duration) time.Duration {
	return (a + time.Duration(rng.Int64N(int64(b-a+1)))).Round(time.Millisecond)
}

// claim returns one of some processes or links that no other fault has, and a function that gives it
// back. It returns "" if there is none.
func (r *run) claim(rng *rand.Rand, names []string) (string, func()) {
	order := rng.Perm(len(names))
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range order {
		if name := names[i]; !r.claimed[name] {
			r.claimed[name] = true
			return name, func() { r.giveBack(name) }
		}
	}
	return "", func() {}
}

// claimProcess is like claim. It returns nil if there is none.
func (r *run) claimProcess(rng *rand.Rand, all []*localcluster.Process) (*localcluster.Process, func()) {
	var names []string
	for _, p := range all {
		names = append(names, "process "+p.Name)
	}
	name, done := r.claim(rng, names)
	if name == "" {
		return nil, done
	}
	return all[slices.Index(names, name)], done
}

func (r *run) giveBack(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.claimed, name)
}

func (r *run) killServer(ctx context.Context, rng *rand.Rand) (bool, error) {
	if r.database != nil {
		return r.killInstance(ctx, rng)
	}
	return r.kill(ctx, rng, r.cluster.Servers)
}

func (r *run) killStorage(ctx context.Context, rng *rand.Rand) (bool, error) {
	return r.kill(ctx, rng, r.cluster.Storages)
}

// restart asks a server or a storage to stop, as an operator does, and starts it again.
func (r *run) restart(ctx context.Context, rng *rand.Rand) (bool, error) {
	away := between(rng, 0, time.Second)
	p, done := r.claimProcess(rng, slices.Concat(r.cluster.Servers, r.cluster.Storages))
	defer done()
	if p == nil {
		return false, errBusy
	}
	r.say("%s is told to stop, and started again after %s", p.Name, away)
	if _, running := p.Pid(); !running {
		return false, fmt.Errorf("%s had ended by itself; see %s", p.Name, p.Log())
	}
	began := time.Now()
	err := p.Stop()
	r.say("%s has stopped after %s", p.Name, time.Since(began).Round(time.Millisecond))
	return err == nil, errors.Join(err, retry.Sleep(ctx, away), p.Start())
}

// kill kills a process after its last answers were lost. So much has happened that nobody knows of. For
// example, clients send again what is in the log already (I4).
func (r *run) kill(ctx context.Context, rng *rand.Rand, all []*localcluster.Process) (bool, error) {
	away, silent := between(rng, 0, 3*time.Second), between(rng, 0, 300*time.Millisecond)
	p, done := r.claimProcess(rng, all)
	defer done()
	if p == nil {
		return false, errBusy
	}
	r.say("%s is killed for %s, after its answers were lost for %s", p.Name, away, silent)
	speak := r.silence(rng, p.Name)
	err := retry.Sleep(ctx, silent)
	hit, killed := p.Kill(ctx)
	speak()
	if err = errors.Join(err, killed); err != nil {
		return hit, err
	}
	if !hit {
		return false, fmt.Errorf("%s had ended by itself; see %s", p.Name, p.Log())
	}
	return true, errors.Join(retry.Sleep(ctx, away), p.Start())
}

// silence makes a link lose what the process behind it answers, until the function is called that it
// returns. It does nothing if the link has another fault now.
func (r *run) silence(rng *rand.Rand, link string) (speak func()) {
	name, done := r.claim(rng, []string{link})
	if name == "" {
		return done
	}
	l := r.link(link)
	l.Set(tcplink.Trouble{Deaf: true})
	return func() {
		l.Set(tcplink.Trouble{})
		done()
	}
}

// killAll shows what was acknowledged before it was written. If only one storage is killed, another one
// still has that. The storages die first and at the same moment, so that what they have just answered
// still reaches the clients.
func (r *run) killAll(ctx context.Context, rng *rand.Rand) (bool, error) {
	if err := errors.Join(r.awaitAppends(ctx), retry.Sleep(ctx, between(rng, 0, time.Second))); err != nil {
		return false, err
	}
	r.say("all processes of the cluster are killed")
	var storages []int
	for _, p := range r.cluster.Storages {
		pid, running := p.Pid()
		if !running {
			return false, fmt.Errorf("%s had ended by itself; see %s", p.Name, p.Log())
		}
		storages = append(storages, pid)
	}
	var err error
	for _, pid := range storages {
		err = errors.Join(err, process.Signal(pid, syscall.SIGKILL))
	}
	err = errors.Join(err, retry.Sleep(ctx, between(rng, 0, 200*time.Millisecond)))
	for _, p := range r.cluster.All() {
		_, killed := p.Kill(ctx)
		err = errors.Join(err, killed)
	}
	return err == nil, errors.Join(err, r.cluster.Start(ctx), r.healthy(ctx))
}

// ZooKeeper takes a silent server for dead after 6 s. Only after a longer pause does the server come back
// without its entry. So half of the pauses are long.
func (r *run) pauseServer(ctx context.Context, rng *rand.Rand) (bool, error) {
	if r.database != nil {
		return r.pauseInstance(ctx, rng)
	}
	short, long := between(rng, time.Second, 7*time.Second), between(rng, 8*time.Second, 12*time.Second)
	if rng.IntN(2) == 0 {
		return r.stopFor(ctx, rng, r.cluster.Servers, short)
	}
	return r.stopFor(ctx, rng, r.cluster.Servers, long)
}

func (r *run) pauseStorage(ctx context.Context, rng *rand.Rand) (bool, error) {
	return r.stopFor(ctx, rng, r.cluster.Storages, between(rng, 100*time.Millisecond, 7*time.Second))
}

func (r *run) stopFor(ctx context.Context, rng *rand.Rand, all []*localcluster.Process, long time.Duration) (bool, error) {
	p, done := r.claimProcess(rng, all)
	defer done()
	if p == nil {
		return false, errBusy
	}
	pid, running := p.Pid()
	if !running {
		return false, fmt.Errorf("%s had ended by itself; see %s", p.Name, p.Log())
	}
	r.say("%s is stopped for %s", p.Name, long)
	if err := p.Signal(process.Pause); err != nil {
		return false, err
	}
	err := retry.Sleep(ctx, long)
	hit := process.Paused(pid)
	return hit, errors.Join(err, p.Signal(process.Resume))
}

func (r *run) killClient(ctx context.Context, rng *rand.Rand) (bool, error) {
	c, away := r.clients[rng.IntN(len(r.clients))], between(rng, 0, time.Second)
	r.say("%s is killed for %s", c.name, away)
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.kill(); err != nil {
		return false, err
	}
	return true, errors.Join(retry.Sleep(ctx, away), c.start(false))
}

func (r *run) cut(ctx context.Context, rng *rand.Rand) (bool, error) {
	cuts := 0
	_, err := r.trouble(ctx, rng, tcplink.Trouble{Refuse: true, Half: rng.IntN(2) == 0}, between(rng, 0, 4*time.Second), func(l *tcplink.Link) { cuts = l.Cut() })
	return cuts > 0, err
}

func (r *run) delay(ctx context.Context, rng *rand.Rand) (bool, error) {
	t := tcplink.Trouble{Delay: between(rng, time.Millisecond, 300*time.Millisecond), Half: rng.IntN(2) == 0}
	return r.trouble(ctx, rng, t, between(rng, time.Second, 6*time.Second), nil)
}

func (r *run) halfOpen(ctx context.Context, rng *rand.Rand) (bool, error) {
	t := tcplink.Trouble{Mute: rng.IntN(2) == 0, Half: rng.IntN(2) == 0}
	t.Deaf = !t.Mute
	return r.trouble(ctx, rng, t, between(rng, time.Second, 9*time.Second), nil)
}

// trouble gives one link some trouble for a while. at, if not nil, is called when it begins.
func (r *run) trouble(ctx context.Context, rng *rand.Rand, t tcplink.Trouble, long time.Duration, at func(*tcplink.Link)) (bool, error) {
	var names []string
	for i, l := range r.links {
		if l.Connections() > 0 {
			names = append(names, r.cluster.Links[i].Name)
		}
	}
	name, done := r.claim(rng, names)
	defer done()
	i := slices.IndexFunc(r.cluster.Links, func(l localcluster.Link) bool { return l.Name == name })
	if i < 0 {
		return false, errBusy
	}
	l := r.links[i]
	t.Half = t.Half && l.Connections() > 1
	r.say("link %s has %+v for %s", name, t, long)
	before := l.Harmed()
	l.Set(t)
	if at != nil {
		at(l)
	}
	err := retry.Sleep(ctx, long)
	hit := l.Harmed() > before
	l.Set(tcplink.Trouble{})
	return hit, err
}

func (r *run) restartZooKeeper(ctx context.Context, _ *rand.Rand) (bool, error) {
	return r.withoutZooKeeper(ctx, 0, nil)
}

func (r *run) keepZooKeeperAway(ctx context.Context, rng *rand.Rand) (bool, error) {
	return r.withoutZooKeeper(ctx, between(rng, 7*time.Second, 10*time.Second), nil)
}

// withoutZooKeeper kills ZooKeeper, and starts it again after a while. Before that, it calls
// meanwhile, if that is not nil.
func (r *run) withoutZooKeeper(ctx context.Context, long time.Duration, meanwhile func() error) (bool, error) {
	zk := r.cluster.ZooKeeper
	p, done := r.claimProcess(rand.New(rand.NewPCG(0, 0)), []*localcluster.Process{zk})
	defer done()
	if p == nil {
		return false, errBusy
	}
	r.say("zookeeper is killed for %s", long)
	hit, err := zk.Kill(ctx)
	if err == nil {
		err = retry.Sleep(ctx, long)
	}
	if meanwhile != nil {
		err = errors.Join(err, meanwhile())
	}
	return hit, errors.Join(err, zk.Start(), r.cluster.AwaitZooKeeper(ctx))
}

// pauseZooKeeper stops ZooKeeper for longer than all sessions. Then only one server reaches it, until the
// entries of the others have vanished. All of them live, so appends must go on, and every partition must
// stay where it is.
func (r *run) pauseZooKeeper(ctx context.Context, rng *rand.Rand) (bool, error) {
	long, alone := between(rng, 11*time.Second, 13*time.Second), between(rng, 7*time.Second, 8*time.Second)
	one := r.cluster.Servers[rng.IntN(len(r.cluster.Servers))].Name
	before, err := r.settledOwners(ctx)
	if err == nil {
		err = r.awaitAppends(ctx)
	}
	if err != nil {
		return false, err
	}
	zk := r.cluster.ZooKeeper
	pid, _ := zk.Pid()
	r.say("zookeeper is stopped for %s, and then only %s reaches it for %s", long, one, alone)
	if err := zk.Signal(process.Pause); err != nil {
		return false, err
	}
	err = errors.Join(retry.Sleep(ctx, long), r.awaitAppends(ctx))
	hit := process.Paused(pid)
	r.onlyZooKeeperOf(one)
	err = errors.Join(err, zk.Signal(process.Resume), retry.Sleep(ctx, alone), r.awaitAppends(ctx))
	r.onlyZooKeeperOf("")
	if err = errors.Join(err, r.healthy(ctx)); err != nil {
		return hit, err
	}
	after, err := r.settledOwners(ctx)
	if err == nil && !slices.Equal(before, after) {
		err = fmt.Errorf("partitions have moved though no server had died: from %+v to %+v", before, after)
	}
	return hit, err
}

// onlyZooKeeperOf cuts the links to ZooKeeper, except the one of a server. With "", all work again.
func (r *run) onlyZooKeeperOf(server string) {
	for i, l := range r.cluster.Links {
		if from, is := strings.CutSuffix(l.Name, " to zookeeper"); is && server != "" && from != server {
			r.links[i].Set(tcplink.Trouble{Refuse: true})
			r.links[i].Cut()
		} else if is {
			r.links[i].Set(tcplink.Trouble{})
		}
	}
}

// appendsMax is how long a healthy cluster may commit nothing.
const appendsMax = 30 * time.Second

// awaitAppends waits until more is committed.
func (r *run) awaitAppends(ctx context.Context) error {
	before := r.committed.Load()
	for end := time.Now().Add(appendsMax); r.committed.Load() == before; {
		if time.Now().After(end) {
			return fmt.Errorf("nothing was committed for %s", appendsMax)
		}
		if err := retry.Sleep(ctx, statusEvery); err != nil {
			return err
		}
	}
	return nil
}

// restoreOldMetadata copies ZooKeeper's data, lets the sessions of the partitions change, and puts
// the copy back. The old copy may also be the one of the fault before this one.
func (r *run) restoreOldMetadata(ctx context.Context, rng *rand.Rand) (bool, error) {
	data := filepath.Join(r.Dir, "zookeeper")
	copied := filepath.Join(r.Dir, fmt.Sprintf("zookeeper.%d", r.copies))
	if _, err := r.withoutZooKeeper(ctx, 0, func() error { return os.CopyFS(copied, os.DirFS(data)) }); err != nil {
		return false, err
	}
	if r.copies > 0 && rng.IntN(2) == 0 {
		copied = filepath.Join(r.Dir, fmt.Sprintf("zookeeper.%d", r.copies-1))
	}
	r.copies++
	for _, p := range r.cluster.Servers { // each partition gets another server, and with it a new session
		if _, err := p.Kill(ctx); err != nil {
			return false, err
		}
		if err := errors.Join(p.Start(), r.healthy(ctx)); err != nil {
			return false, err
		}
	}
	_, err := r.withoutZooKeeper(ctx, 0, func() error {
		r.say("zookeeper gets the data of %s", filepath.Base(copied))
		return errors.Join(os.RemoveAll(data), os.CopyFS(data, os.DirFS(copied)))
	})
	if err != nil {
		return false, err
	}
	before := r.ran["update-metadata"]
	err = r.healthy(ctx)
	return r.ran["update-metadata"] > before, err
}

// leaveOneStorage is the trouble in which a log loses what it has acknowledged if it does so too early.
// What reached only one storage must not count, since the others go on without it.
func (r *run) leaveOneStorage(ctx context.Context, rng *rand.Rand) (bool, error) {
	one := r.cluster.Storages[rng.IntN(len(r.cluster.Storages))].Name
	alone, rest := between(rng, 200*time.Millisecond, 2*time.Second), between(rng, 500*time.Millisecond, 3*time.Second)
	r.say("only %s can be reached for %s, and then the others for %s", one, alone, rest)
	before := r.harmed()
	r.storageLinks(func(name string) tcplink.Trouble { return tcplink.Trouble{Mute: name != one} })
	err := retry.Sleep(ctx, alone)
	hit := r.harmed() > before
	err = errors.Join(err, r.killServers(ctx))
	r.storageLinks(func(name string) tcplink.Trouble { return tcplink.Trouble{Mute: name == one} })
	err = errors.Join(err, r.startServers(), retry.Sleep(ctx, rest))
	r.storageLinks(func(string) tcplink.Trouble { return tcplink.Trouble{} })
	return hit, errors.Join(err, r.healthy(ctx))
}

func (r *run) killServers(ctx context.Context) (err error) {
	for _, p := range r.cluster.Servers {
		_, killed := p.Kill(ctx)
		err = errors.Join(err, killed)
	}
	return err
}

func (r *run) startServers() (err error) {
	for _, p := range r.cluster.Servers {
		err = errors.Join(err, p.Start())
	}
	return err
}

// storageLinks sets the trouble of all links to storages.
func (r *run) storageLinks(trouble func(storage string) tcplink.Trouble) {
	for i, l := range r.cluster.Links {
		if strings.HasPrefix(l.Name, "storage-") {
			r.links[i].Set(trouble(l.Name))
		}
	}
}

func (r *run) harmed() (all int64) {
	for _, l := range r.links {
		all += l.Harmed()
	}
	return all
}

// wipeStorage takes the disk of a storage away. In half of the cases, the log then has its end on one
// disk only, and for a while that one can't be reached. The other two are a majority, but an empty disk
// must not vote: the log would open without its end.
func (r *run) wipeStorage(ctx context.Context, rng *rand.Rand) (bool, error) {
	order := rng.Perm(len(r.cluster.Storages))
	p, late, last := r.cluster.Storages[order[0]], r.cluster.Storages[order[1]].Name, r.cluster.Storages[order[2]].Name
	if rng.IntN(2) == 0 {
		r.say("%s loses its disk", p.Name)
		hit, err := r.wipe(ctx, p)
		return hit, errors.Join(err, r.healthy(ctx))
	}
	missed, away := between(rng, 200*time.Millisecond, 2*time.Second), between(rng, time.Second, 4*time.Second)
	r.say("%s gets nothing for %s. Then %s loses its disk, and %s can't be reached for %s", late, missed, p.Name, last, away)
	r.storageLinks(func(name string) tcplink.Trouble { return tcplink.Trouble{Mute: name == late} })
	err := errors.Join(retry.Sleep(ctx, missed), r.awaitAppends(ctx), r.killServers(ctx))
	hit, wiped := r.wipe(ctx, p)
	r.storageLinks(func(name string) tcplink.Trouble { return tcplink.Trouble{Mute: name == last} })
	err = errors.Join(err, wiped, r.startServers(), retry.Sleep(ctx, away))
	r.storageLinks(func(string) tcplink.Trouble { return tcplink.Trouble{} })
	return hit, errors.Join(err, r.healthy(ctx))
}

// wipe kills a storage, and starts it again with an empty disk.
func (r *run) wipe(ctx context.Context, p *localcluster.Process) (bool, error) {
	hit, err := p.Kill(ctx)
	if err != nil {
		return false, err
	}
	return hit, errors.Join(removeAll(filepath.Join(r.Dir, p.Name)), p.Start())
}

// fillDisk fills the small disk until its storage says that it is full.
func (r *run) fillDisk(ctx context.Context, rng *rand.Rand) (hit bool, err error) {
	p, done := r.claimProcess(rng, r.cluster.Storages[:1])
	defer done()
	if p == nil {
		return false, errBusy
	}
	long := between(rng, 0, 5*time.Second)
	r.say("the disk of %s is full until it says so, and then for %s", p.Name, long)
	ballast := filepath.Join(r.Dir, p.Name, "ballast")
	defer func() { err = errors.Join(err, os.Remove(ballast)) }()
	if err := fill(ballast); err != nil {
		return false, err
	}
	for end := time.Now().Add(noticeMax); time.Now().Before(end); {
		s, err := r.status(ctx)
		for _, one := range s.Storages {
			hit = hit || one.Name == p.Name && one.Disk.Full
		}
		if hit && rng.IntN(2) == 0 {
			r.say("%s is killed while its disk is full", p.Name)
			if _, err := p.Kill(ctx); err != nil {
				return hit, err
			}
			if err := p.Start(); err != nil {
				return hit, err
			}
		}
		if hit || ctx.Err() != nil {
			return hit, errors.Join(ctx.Err(), retry.Sleep(ctx, long))
		}
		if err != nil { // for example, because ZooKeeper is away
			r.say("waltz cluster status: %v", err)
		}
		if err := retry.Sleep(ctx, statusEvery); err != nil {
			return false, err
		}
	}
	return false, nil
}

// noticeMax is how long a storage may write until it needs more room than a full disk has.
const noticeMax = 20 * time.Second
