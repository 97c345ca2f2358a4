// Package localcluster runs a whole cluster on this machine: ZooKeeper, storages and servers.
// Each is a process of its own on a free port. All files are in one folder, which also says how
// the processes are started again. There are also two smaller layouts without ZooKeeper.
package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/waltz-log/waltz/internal/lab/process/zookeeper"
)

// Options describe a new cluster.
type Options struct {
	Dir                                     string // its folder; it is created if it does not exist
	Waltz                                   string // the program waltz
	Storages, Servers, Partitions, Replicas int

	// Links puts a link before every process: the other processes know it only by the link's
	// address. The caller must serve all of [Cluster.Links] before it starts the cluster.
	Links bool

	// Certs is a folder that waltz certs has filled. With it, the cluster has TLS and roles.
	Certs string
	// Ensemble names running ZooKeeper servers, as host:port,... With it, the cluster starts none.
	Ensemble string
	// Sites has a failure domain for each member of Ensemble. Each gets one storage and one server,
	// which are named after it, and the server uses only that member.
	Sites []string

	// Retention and Archive are the flags of waltz cluster create. With Archive, a backup writes it.
	Retention, Archive string

	Layout Layout
	Flags  []string // further flags for every storage and server, such as --log-level=error

	// Temporary makes Linux kill the processes when this process ends. Otherwise they live on.
	Temporary bool
}

// Layout says which processes a cluster has.
type Layout int

// The layouts. Those without ZooKeeper ignore [Options].Servers and Replicas.
const (
	WithZooKeeper Layout = iota // ZooKeeper, storages and servers
	OneServer                   // storages, and one server with the metadata in a folder
	Dev                         // waltz dev alone, which counts as the server
)

// Cluster is a cluster on this machine.
type Cluster struct {
	Address   string     `json:"address"`   // for clients: zk://host:port/path, or waltz://host:port
	ZooKeeper *Process   `json:"zookeeper"` // nil in a layout without it, and with [Options].Ensemble
	Storages  []*Process `json:"storages"`
	Servers   []*Process `json:"servers"`
	Backup    *Process   `json:"backup,omitempty"` // nil without [Options].Archive
	Create    []string   `json:"create"`           // the arguments of waltz that create it; nil if the server does that
	Links     []Link     `json:"links,omitempty"`  // empty without [Options].Links

	dir string
}

// Link is a way from some processes to another one, through an address of its own.
type Link struct {
	Name   string `json:"name"`
	Listen string `json:"listen"`
	To     string `json:"to"`
}

const (
	fileName    = "cluster.json"
	createdName = "created" // exists once the cluster has a log
)

// New plans a cluster and writes the plan into its folder. It starts nothing.
func New(o Options) (*Cluster, error) {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	if o.Waltz, err = filepath.Abs(o.Waltz); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir}
	if err := c.plan(o); err != nil {
		return nil, err
	}
	for _, p := range c.All() {
		p.dir = dir
		if o.Temporary {
			p.orphan = syscall.SIGKILL
		}
	}
	return c, c.save()
}

func (c *Cluster) save() error {
	text, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(c.dir, fileName), append(text, '\n'), 0o644)
}

// Open returns the cluster that New has planned in a folder. The error is [fs.ErrNotExist] if
// there is none.
func Open(dir string) (*Cluster, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(dir, fileName))
	if err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir}
	if err := json.Unmarshal(text, c); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, fileName), err)
	}
	for _, p := range c.All() {
		p.dir = dir
	}
	return c, nil
}

// All returns all processes: ZooKeeper, the storages, the servers and the backup.
func (c *Cluster) All() []*Process {
	return slices.Concat(optional(c.ZooKeeper), c.Storages, c.Servers, optional(c.Backup))
}

func optional(p *Process) []*Process {
	if p == nil {
		return nil
	}
	return []*Process{p}
}

// Start starts all processes that are not running, and creates the cluster if it is new. It
// returns when the servers accept connections. The partitions may still be opening.
func (c *Cluster) Start(ctx context.Context) error {
	if err := start(ctx, slices.Concat(optional(c.ZooKeeper), c.Storages)...); err != nil {
		return err
	}
	if c.ZooKeeper != nil {
		if err := c.AwaitZooKeeper(ctx); err != nil {
			return err
		}
	}
	if c.Create != nil {
		if err := c.create(ctx); err != nil {
			return err
		}
	}
	if err := start(ctx, c.Servers...); err != nil {
		return err
	}
	return start(ctx, optional(c.Backup)...)
}

// start starts those processes that are not running, and waits until all accept connections.
func start(ctx context.Context, all ...*Process) error {
	for _, p := range all {
		if p.running() {
			continue
		}
		if err := p.Start(); err != nil {
			return err
		}
	}
	for _, p := range all {
		if err := p.Await(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Restart stops the storage or server with a name, such as server-1, and starts it with another
// program waltz, which it keeps from then on. It returns when the process accepts connections.
func (c *Cluster) Restart(ctx context.Context, name, waltz string) error {
	all := slices.Concat(c.Storages, c.Servers)
	i := slices.IndexFunc(all, func(p *Process) bool { return p.Name == name })
	if i < 0 {
		return fmt.Errorf("the cluster in %s has no storage or server %q", c.dir, name)
	}
	waltz, err := filepath.Abs(waltz)
	if err != nil {
		return err
	}
	all[i].Program = waltz
	if err := errors.Join(all[i].Stop(), c.save()); err != nil {
		return err
	}
	return start(ctx, all[i])
}

// Restore makes Start create the log with waltz restore and these flags. They may have a password, so
// they are not saved.
func (c *Cluster) Restore(flags []string) error {
	if _, err := os.Stat(filepath.Join(c.dir, createdName)); err == nil {
		return fmt.Errorf("the cluster in %s has a log already: restore into another folder", c.dir)
	}
	place := c.Create[2:] // the flags of cluster create
	partitions := slices.Index(place, "--partitions")
	c.Create = slices.Concat([]string{"restore"}, place[:partitions], place[partitions+2:], flags)
	return nil
}

// create creates the cluster, unless that was done before.
func (c *Cluster) create(ctx context.Context) error {
	done := filepath.Join(c.dir, createdName)
	if _, err := os.Stat(done); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	waltz := c.Servers[0].Program
	if out, err := exec.CommandContext(ctx, waltz, c.Create...).CombinedOutput(); err != nil {
		return fmt.Errorf("create the log: %w: %s", err, out)
	}
	return os.WriteFile(done, nil, 0o644)
}

// Stop stops all processes: first the backup, then the servers, the storages and ZooKeeper. What they have
// written stays in the folder.
func (c *Cluster) Stop() error {
	return errors.Join(stop(optional(c.Backup)), stop(c.Servers), stop(c.Storages), stop(optional(c.ZooKeeper)))
}

func stop(all []*Process) error {
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, p := range all {
		wg.Go(func() { errs[i] = p.Stop() })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// AwaitZooKeeper waits until ZooKeeper serves requests.
func (c *Cluster) AwaitZooKeeper(ctx context.Context) error {
	return c.ZooKeeper.await(ctx, zookeeper.Ping)
}
