//go:build regions

package regions

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/process/zookeeper"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// startZooKeeper starts a member in each site.
//
// Members tell each other their addresses, so all need the same list. It has one host name, which
// each site resolves to a loopback address of its own. There, the other members' ports are proxies.
func (w *world) startZooKeeper(leader string) {
	settings := w.settingsOfTheManual()
	order := append([]string{leader}, without(sites, leader)...)
	id := func(site string) int { return len(order) - slices.Index(order, site) }

	for _, site := range sites {
		quorum := dbtest.FreePort(w.t)
		election := dbtest.FreePort(w.t)
		settings = append(settings, fmt.Sprintf("server.%d=ensemble:%d:%d", id(site), quorum, election))
		w.exposeMember(site, quorum)
		w.exposeMember(site, election)
	}

	// The first two members elect the one with the higher ID.
	for _, group := range [][]string{order[:2], order[2:]} {
		for _, site := range group {
			w.startMember(site, slices.Concat(settings, []string{fmt.Sprint("myid=", id(site))}))
		}
		w.awaitZooKeeper()
	}
}

func (w *world) settingsOfTheManual() (settings []string) {
	page, err := os.ReadFile("../../../docs/operating/regions.md")
	require.NoError(w.t, err)

	for _, line := range regexp.MustCompile(`(?m)^ +([a-z][\w.]+=\w+)$`).FindAllSubmatch(page, -1) {
		settings = append(settings, string(line[1]))
	}
	require.NotEmpty(w.t, settings, "ZooKeeper's settings in the manual")
	return settings
}

func hostOf(site string) string { return fmt.Sprint("127.0.0.", 2+slices.Index(sites, site)) }

func (w *world) exposeMember(site string, port int) {
	in := func(site string) string { return net.JoinHostPort(hostOf(site), fmt.Sprint(port)) }
	for _, from := range without(sites, site) {
		// In an election, a member asks to be called back at its IP address. That would bypass the proxies.
		callBack := strings.NewReplacer(hostOf(from)+":", hostOf(site)+":")
		w.net.listen(in(from), func(net.Conn) route { return route{from, site, in(site), callBack} })
	}
}

func (w *world) startMember(site string, settings []string) {
	name := "zookeeper-" + site
	config := zookeeper.Config{Dir: filepath.Join(w.dir, name), Port: dbtest.FreePort(w.t), Settings: settings}
	java, args, err := zookeeper.Prepare(config)
	require.NoError(w.t, err)

	machine, err := os.Hostname()
	require.NoError(w.t, err)
	hosts := config.Dir + ".hosts"
	require.NoError(w.t, os.WriteFile(hosts, fmt.Appendf(nil, "%s ensemble\n127.0.0.1 localhost %s\n", hostOf(site), machine), 0o600))

	w.start(site, name, exec.Command(java, append([]string{"-Djdk.net.hosts.file=" + hosts}, args...)...))
	w.members[site] = process.Address(config.Port)
}

// awaitZooKeeper waits until all members serve, and returns the leader's site.
func (w *world) awaitZooKeeper() (leader string) {
	await(w.t, "ZooKeeper", func() error {
		leader = ""
		for site, address := range w.members {
			if err := zookeeper.Ping(session, address); err != nil {
				return fmt.Errorf("site %s: %w", site, err)
			}
			if zookeeper.Leads(session, address) {
				leader = site
			}
		}
		return unless(leader != "", "it has no leader")
	})
	return leader
}
