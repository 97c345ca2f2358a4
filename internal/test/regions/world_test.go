//go:build regions

package regions

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var (
	sites       = []string{"a", "b", "c"}
	activeSites = sites[:2] // these have applications and databases

	usualTrips = roundTrips{"ab": 20 * time.Millisecond, "ac": 60 * time.Millisecond, "bc": 70 * time.Millisecond}
)

func without(all []string, site string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return s == site })
}

type layout struct {
	trips      roundTrips
	leader     string // the site of ZooKeeper's first leader
	partitions int
}

// world is a cluster in three sites, and a database server in each active site. It ends with the test.
type world struct {
	t   *testing.T
	dir string
	net *network

	log       string                    // the address for applications
	members   map[string]string         // ZooKeeper's address in each site
	databases map[string]*dbtest.Server // by site
}

func newWorld(t *testing.T, l layout) *world {
	w := &world{t: t, dir: t.TempDir(), net: newNetwork(t, l.trips), members: map[string]string{}, databases: map[string]*dbtest.Server{}}
	t.Cleanup(w.explainFailure)

	say("Starting ZooKeeper in sites a, b and c. Round trips: a-b %s, a-c %s, b-c %s.", l.trips["ab"], l.trips["ac"], l.trips["bc"])
	w.startZooKeeper(l.leader)

	say("Starting a storage node and a server in each site, and MariaDB in a and b.")
	w.startCluster(l.partitions)
	for _, site := range activeSites {
		w.databases[site] = dbtest.MariaDB(t)
	}

	await(t, "the choice of owners", func() error {
		_, err := w.cluster("a", "prefer", "--partition", "all", "--to", "server-a,server-b")
		return err
	})
	w.awaitHealth()
	return w
}

func (w *world) startCluster(partitions int) {
	c, err := localcluster.New(localcluster.Options{
		Dir: w.dir, Waltz: program(w.t, "./cmd/waltz"),
		Sites: sites, Ensemble: strings.Join(xslices.Map(sites, func(s string) string { return w.members[s] }), ","),
		Storages: len(sites), Servers: len(sites), Replicas: len(sites), Partitions: partitions,
		Links: true, Temporary: true,
	})
	require.NoError(w.t, err)
	w.t.Cleanup(func() {
		for _, p := range c.All() {
			p.Kill(context.Background())
		}
	})

	siteOf := map[string]string{} // by the address where a process listens
	for i, site := range sites {
		siteOf[w.members[site]] = site
		siteOf[c.Storages[i].Address] = site
		siteOf[c.Servers[i].Address] = site
	}

	proxyOf := map[string]string{}
	for _, link := range c.Links {
		proxyOf[link.Name] = link.Listen
		w.net.listen(link.Listen, func(c net.Conn) route {
			return route{from: w.net.callerOf(c), to: siteOf[link.To], address: link.To}
		})
	}
	w.log = "waltz://" + strings.Join(xslices.Map(sites, func(s string) string { return proxyOf["server-"+s] }), ",")

	// Cluster.Start won't do, because each process needs its site before it can reach another one.
	await(w.t, "a new cluster", func() error {
		_, err := w.waltz("a", c.Create...)
		return err
	})
	for _, p := range c.All() {
		require.NoError(w.t, p.Start())
		pid, _ := p.Pid()
		w.net.place(pid, siteOf[p.Address])
	}
}

// start starts a process in a site. Its output goes to a file with this name, unless the name is empty.
func (w *world) start(site, name string, cmd *exec.Cmd) *process.Child {
	o := process.Options{Detach: true, Orphan: syscall.SIGKILL}
	if name != "" {
		o.Log = filepath.Join(w.dir, name+".log")
	}
	// The user's variables, such as WALTZ_LOG, may lead to a real installation.
	cmd.Env = append(cmd.Env, "WALTZ_SITE="+site, "TMPDIR="+w.dir)

	child, err := process.Start(cmd, o)
	require.NoError(w.t, err)
	w.net.place(child.Pid(), site)
	w.t.Cleanup(func() { child.Kill() })
	return child
}

// waltz runs a command in a site, and returns its stdout even if it fails.
func (w *world) waltz(site string, args ...string) ([]byte, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(session, program(w.t, "./cmd/waltz"), args...)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr

	err := w.start(site, "", cmd).Wait(w.t.Context())
	return stdout.Bytes(), unless(err == nil, "waltz %s: %v: %s", strings.Join(args, " "), err, &stderr)
}

func (w *world) cluster(site string, args ...string) ([]byte, error) {
	return w.waltz(site, slices.Concat([]string{"cluster"}, args, []string{"--zk", w.members[site]})...)
}

// awaitOwner waits until a site's server owns all partitions, and they have this health.
func (w *world) awaitOwner(site, health string) {
	await(w.t, "site "+site+" to own the log", func() error {
		var status struct {
			States []struct {
				Owner, Health string
				Replicas      []struct{ Storage, Problem string }
			}
		}
		out, err := w.cluster(site, "status", "--output", "json")
		if json.Unmarshal(out, &status) != nil || len(status.States) == 0 {
			return fmt.Errorf("the status is %q: %w", out, err)
		}

		for _, s := range status.States {
			if s.Owner != "server-"+site || s.Health != health {
				return fmt.Errorf("a partition on %s is %s: %v", s.Owner, s.Health, s.Replicas)
			}
		}
		return nil
	})
}

func (w *world) awaitHealth() { w.awaitOwner("a", "ok") }

func (w *world) explainFailure() {
	if !w.t.Failed() || session.Err() != nil {
		return
	}
	files, _ := filepath.Glob(filepath.Join(w.dir, "*.log")) // the pattern is valid
	for _, file := range files {
		w.t.Logf("%s ends with:\n%s", filepath.Base(file), process.Tail(file, 15))
	}
}
