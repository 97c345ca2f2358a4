package localcluster

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/process/zookeeper"
)

// zookeeperTick is short, so that a dead server is noticed soon.
const zookeeperTick = 500 * time.Millisecond

// planner fills in a new cluster.
type planner struct {
	*Cluster
	o     Options
	ports []int // free, and not given away yet
}

// plan chooses the addresses, and how each process is started.
func (c *Cluster) plan(o Options) error {
	ports, err := process.FreePorts(3 + 2*o.Storages + 3*o.Servers)
	if err != nil {
		return err
	}
	p := &planner{c, o, ports}
	switch o.Layout {
	case Dev:
		p.lone("dev", "--dir", filepath.Join(c.dir, "log"))
	case OneServer:
		p.lone("server", "run", "--metadata", "file://"+filepath.Join(c.dir, "metadata"), "--create", "--storages", strings.Join(p.storages(), ","))
	default:
		return p.withZooKeeper()
	}
	return nil
}

// lone plans the only server.
func (p *planner) lone(args ...string) {
	s := p.waltz("server-1", append(args, "--partitions", fmt.Sprint(p.o.Partitions))...)
	p.Servers, p.Address = []*Process{s}, "waltz://"+p.via(s.Name, s.Address)
}

func (p *planner) withZooKeeper() error {
	zk := p.o.Ensemble
	if zk == "" {
		port := p.port()
		java, args, err := zookeeper.Prepare(zookeeper.Config{Dir: filepath.Join(p.dir, "zookeeper"), Port: port, Tick: zookeeperTick})
		if err != nil {
			return err
		}
		zk = process.Address(port)
		p.ZooKeeper = &Process{Name: "zookeeper", Program: java, Args: append([]string{"zookeeper"}, args...), Address: zk}
	}
	p.Address = "zk://" + p.via("clients to zookeeper", zk) + "/waltz"
	p.Create = []string{"cluster", "create", "--zk", zk, "--partitions", fmt.Sprint(p.o.Partitions), "--replicas", fmt.Sprint(p.o.Replicas)}
	if p.o.Certs != "" {
		p.Address += "?" + TLSQuery(p.o.Certs, "app")
		p.Create = append(p.Create, TLSFlags(p.o.Certs, "admin")...)
	}
	if p.o.Archive != "" {
		p.archive()
	}
	for i, named := range p.storages() {
		if p.o.Sites != nil {
			named += "/" + p.o.Sites[i]
		}
		p.Create = append(p.Create, "--storage", named)
	}
	for i := range p.o.Servers {
		members := zk
		if p.o.Sites != nil {
			members = strings.Split(zk, ",")[i]
		}
		name := p.name("server", i)
		s := p.waltz(name, "server", "run", "--name", name, "--zk", p.via(name+" to zookeeper", members))
		s.Args = append(s.Args, "--advertise", p.via(name, s.Address))
		p.Servers = append(p.Servers, s)
	}
	return nil
}

// name returns the name of the storage or server with an index.
func (p *planner) name(role string, i int) string {
	if p.o.Sites != nil {
		return role + "-" + p.o.Sites[i]
	}
	return fmt.Sprintf("%s-%d", role, i+1)
}

// archive gives the cluster a retention, and plans the backup that writes its archive.
func (p *planner) archive() {
	p.Create = append(p.Create, "--retention", p.o.Retention, "--archive", p.o.Archive)
	address := process.Address(p.port())
	args := []string{"waltz", "backup", "run", "--follow", "--log", p.Address, "--to", p.o.Archive, "--metrics-listen", address}
	p.Backup = &Process{Name: "backup", Program: p.o.Waltz, Args: args, Address: address}
}

// storages plans the storages, and returns NAME=ADDRESS for each.
func (p *planner) storages() (named []string) {
	for i := range p.o.Storages {
		name := p.name("storage", i)
		s := p.waltz(name, "storage", "run", "--name", name, "--dir", filepath.Join(p.dir, name))
		p.Storages = append(p.Storages, s)
		named = append(named, name+"="+p.via(name, s.Address))
	}
	return named
}

// waltz returns a process of the program waltz, with an address of its own.
func (p *planner) waltz(name string, args ...string) *Process {
	address := process.Address(p.port())
	if p.o.Certs != "" {
		role, _, _ := strings.Cut(name, "-")
		args = slices.Concat(args, TLSFlags(p.o.Certs, role), []string{"--policy", filepath.Join(p.o.Certs, "policy.yaml")})
	}
	args = slices.Concat([]string{"waltz"}, args, []string{"--listen", address}, p.o.Flags)
	return &Process{Name: name, Program: p.o.Waltz, Args: args, Address: address}
}

// via returns the address at which others reach a process.
func (p *planner) via(name, to string) string {
	if !p.o.Links {
		return to
	}
	l := Link{Name: name, Listen: process.Address(p.port()), To: to}
	p.Links = append(p.Links, l)
	return l.Listen
}

func (p *planner) port() int {
	port := p.ports[0]
	p.ports = p.ports[1:]
	return port
}
