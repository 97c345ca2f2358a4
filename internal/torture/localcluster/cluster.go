// Package localcluster runs a whole cluster on this machine: ZooKeeper, storages and servers.
// Each is a process of its own on a free port. All files are in one folder, which also says how
// the processes are started again.
package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Options describe a new cluster.
type Options struct {
	Dir                                     string // its folder; it is created if it does not exist
	Waltz                                   string // the program waltz
	Storages, Servers, Partitions, Replicas int

	// Links puts a link before every process: the other processes know it only by the link's
	// address. The caller must serve all of [Cluster.Links] before it starts the cluster.
	Links bool
}

// Cluster is a cluster on this machine.
type Cluster struct {
	Address   string     `json:"address"` // for clients: zk://host:port/path
	ZooKeeper *Process   `json:"zookeeper"`
	Storages  []*Process `json:"storages"`
	Servers   []*Process `json:"servers"`
	Create    []string   `json:"create"`          // the arguments of waltz that create it
	Links     []Link     `json:"links,omitempty"` // empty without [Options].Links

	dir string
}

// Link is a way from some processes to another one, through an address of its own.
type Link struct {
	Name   string `json:"name"`
	Listen string `json:"listen"`
	To     string `json:"to"`
}

const fileName = "cluster.json"

// New plans a cluster and writes the plan into its folder. It starts nothing.
func New(o Options) (*Cluster, error) {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	waltz, err := filepath.Abs(o.Waltz)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir}
	if err := c.plan(o, waltz); err != nil {
		return nil, err
	}
	text, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return nil, err
	}
	c.setDir()
	return c, os.WriteFile(filepath.Join(dir, fileName), append(text, '\n'), 0o644)
}

// plan chooses the addresses, and how each process is started.
func (c *Cluster) plan(o Options, waltz string) error {
	ports, err := freePorts(2 + 2*o.Storages + 3*o.Servers)
	if err != nil {
		return err
	}
	next := func() string {
		port := ports[0]
		ports = ports[1:]
		return fmt.Sprintf("127.0.0.1:%d", port)
	}
	via := func(name, to string) string { // returns the address at which others reach a process
		if !o.Links {
			return to
		}
		l := Link{Name: name, Listen: next(), To: to}
		c.Links = append(c.Links, l)
		return l.Listen
	}
	c.ZooKeeper = &Process{Name: "zookeeper", Address: next()}
	if err := c.planZooKeeper(); err != nil {
		return err
	}
	zk := c.ZooKeeper.Address
	c.Address = "zk://" + via("clients to zookeeper", zk) + "/waltz"
	c.Create = []string{"cluster", "create", "--zk", zk, "--partitions", fmt.Sprint(o.Partitions), "--replicas", fmt.Sprint(o.Replicas)}
	for i := range o.Storages {
		p := &Process{Name: fmt.Sprintf("storage-%d", i+1), Program: waltz, Address: next()}
		p.Args = []string{"waltz", "storage", "run", "--name", p.Name, "--dir", filepath.Join(c.dir, p.Name), "--listen", p.Address}
		c.Storages = append(c.Storages, p)
		c.Create = append(c.Create, "--storage", p.Name+"="+via(p.Name, p.Address))
	}
	for i := range o.Servers {
		p := &Process{Name: fmt.Sprintf("server-%d", i+1), Program: waltz, Address: next()}
		p.Args = []string{
			"waltz", "server", "run", "--name", p.Name, "--zk", via(p.Name+" to zookeeper", zk),
			"--listen", p.Address, "--advertise", via(p.Name, p.Address),
		}
		c.Servers = append(c.Servers, p)
	}
	return nil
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
	c.setDir()
	return c, nil
}

func (c *Cluster) setDir() {
	for _, p := range c.All() {
		p.dir = c.dir
	}
}

// All returns all processes: ZooKeeper, the storages and the servers.
func (c *Cluster) All() []*Process {
	all := append([]*Process{c.ZooKeeper}, c.Storages...)
	return append(all, c.Servers...)
}

// Start starts all processes that are not running, and creates the cluster if it is new. It
// returns when the servers accept connections. The partitions may still be opening.
func (c *Cluster) Start(ctx context.Context) error {
	for _, p := range append([]*Process{c.ZooKeeper}, c.Storages...) {
		if err := p.startIfDead(); err != nil {
			return err
		}
	}
	if err := c.AwaitZooKeeper(ctx); err != nil {
		return err
	}
	if err := c.create(ctx); err != nil {
		return err
	}
	var starting errgroup.Group
	for _, p := range c.Servers {
		if err := p.startIfDead(); err != nil {
			return err
		}
		starting.Go(func() error { return p.Await(ctx) })
	}
	return starting.Wait()
}

// create creates the cluster, unless that was done before.
func (c *Cluster) create(ctx context.Context) error {
	done := filepath.Join(c.dir, "created")
	if _, err := os.Stat(done); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	waltz := c.Servers[0].Program
	if out, err := exec.CommandContext(ctx, waltz, c.Create...).CombinedOutput(); err != nil {
		return fmt.Errorf("waltz %s: %w: %s", strings.Join(c.Create, " "), err, out)
	}
	return os.WriteFile(done, nil, 0o644)
}

// Stop stops all processes: first the servers, then the storages and ZooKeeper. What they have
// written stays in the folder.
func (c *Cluster) Stop() error {
	return errors.Join(stop(c.Servers), stop(c.Storages), c.ZooKeeper.Stop())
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

// The ports are below those that the system gives to outgoing connections. Otherwise such a
// connection could take a process's port while the process is down. It could even be a client of
// the process, which would then be connected to itself.
const (
	portMin = 20_000
	portMax = 32_000
)

// freePorts returns ports that nobody listens at.
func freePorts(n int) (ports []int, err error) {
	for tries := 0; len(ports) < n; tries++ {
		port := portMin + rand.IntN(portMax-portMin)
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil && tries > 10*n {
			return nil, fmt.Errorf("find %d free ports: %w", n, err)
		}
		if err == nil {
			defer l.Close() //nolint:gocritic // all stay open until the last one is found, so that they differ
			ports = append(ports, port)
		}
	}
	return ports, nil
}

// AwaitZooKeeper waits until ZooKeeper serves requests.
func (c *Cluster) AwaitZooKeeper(ctx context.Context) error {
	for {
		if err := c.ZooKeeper.Await(ctx); err != nil {
			return err
		}
		if serves(ctx, c.ZooKeeper.Address) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("ZooKeeper does not serve requests at %s: %w", c.ZooKeeper.Address, context.Cause(ctx))
		case <-time.After(poll):
		}
	}
}
