package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const (
	// progressMin is the number of commits that show that an instance works, or that it forwards.
	progressMin = 10
	// linkDelay keeps forwarded requests under way, so that each fault meets some.
	linkDelay = 3 * time.Millisecond
)

// tellerDrill is three instances of the command teller, with their log and table in one database of a pair.
type tellerDrill struct {
	seatsFleet
	pair          *dbtest.Pair
	database      string
	waltz, teller string // programs of the checkout
	rng           *rand.Rand
	addresses     map[*program]string        // of the log, with the parameter listen
	firewalls     map[*program]*tcplink.Link // in front of their ports
	histories     []*history
}

func newTellerDrill(t *testing.T) *tellerDrill {
	d := &tellerDrill{
		pair: dbtest.PostgreSQLPair(t), rng: rand.New(rand.NewPCG(*seedFlag, 0)),
		firewalls: map[*program]*tcplink.Link{}, addresses: map[*program]string{},
	}
	d.metrics = map[*program]string{}
	d.database = d.pair.CreateDatabase(t)

	var err error
	d.waltz, err = commands.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	d.teller, err = commands.Path("./internal/test/failover/teller", testrun.ProgramFlags()...)
	require.NoError(t, err)

	for i := range 3 {
		own := dbtest.FreeAddress(t)
		_, port, _ := net.SplitHostPort(own)
		firewall := dbtest.NewProxy(t, "tcp://"+own).Link
		firewall.Set(tcplink.Trouble{Delay: linkDelay})
		address := d.pair.URL(d.database) + "&listen=auto:" + port + "&advertise=" + firewall.Address()

		metrics := dbtest.FreeAddress(t)
		p := spawn(t, fmt.Sprint("teller-", i+1), "/readyz", seatsVariables(address, address), d.teller, "--metrics-listen", metrics, "--listen")
		d.all = append(d.all, p)
		d.metrics[p] = "http://" + metrics + "/metrics"
		d.firewalls[p] = firewall
		d.addresses[p] = address
	}
	for _, p := range d.all {
		p.awaitReady(t)
	}
	return d
}

// underLoad records the history of a fault.
func (d *tellerDrill) underLoad(t *testing.T, name string, fault func()) {
	t.Logf("%s %s", time.Now().Format("15:04:05.000"), name)
	h := &history{number: len(d.histories), fault: name, began: time.Now()}
	d.histories = append(d.histories, h)
	stop := h.record(t.Context(), d.rng.Uint64(), d.all)
	defer stop()

	fault()
	d.awaitCommits(t, d.all)
}

// whileForwarding begins a fault when requests are being forwarded.
func (d *tellerDrill) whileForwarding(t *testing.T, name string, fault func(owner *program)) {
	d.underLoad(t, name, func() { fault(d.awaitForwarding(t)) })
}

func (d *tellerDrill) await(t *testing.T, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, until(ctx, func() bool { return true }, func(context.Context) error { return try() }), "stuck")
}

func (d *tellerDrill) awaitCommits(t *testing.T, instances []*program) {
	t.Helper()
	h := d.histories[len(d.histories)-1]
	since := time.Since(h.began)
	d.await(t, func() error {
		for _, p := range instances {
			if n := h.commits(p, since); n < progressMin {
				return fmt.Errorf("%s has committed only %d transfers", p.name, n)
			}
		}
		return nil
	})
}

// awaitForwarding returns the owner, when it has committed new requests of both other instances.
func (d *tellerDrill) awaitForwarding(t *testing.T) (owner *program) {
	t.Helper()
	before := map[*program]int{}
	for _, p := range d.all {
		before[p] = d.forwarded(t, p)
	}
	d.await(t, func() error {
		owner = d.owner(t)
		for _, p := range d.except(owner) {
			if n := d.forwarded(t, p) - before[p]; n < progressMin {
				return fmt.Errorf("%s has forwarded only %d requests", p.name, n)
			}
		}
		return nil
	})
	return owner
}

var forwardedMetric = regexp.MustCompile(`(?m)^waltz_service_forwarded_total\S* (\d+)$`)

func (d *tellerDrill) forwarded(t *testing.T, p *program) int {
	text, err := get(t.Context(), d.metrics[p])
	require.NoError(t, err)
	found := forwardedMetric.FindSubmatch(text)
	require.NotNil(t, found, "%s does not count forwarded requests", p.name)
	n, _ := strconv.Atoi(string(found[1]))
	return n
}

// awaitStatus waits until waltz status, with the address of an instance, says something a number of times.
func (d *tellerDrill) awaitStatus(t *testing.T, phrase string, times int) {
	t.Helper()
	d.await(t, func() error {
		out, _ := exec.Command(d.waltz, "status", "--log", d.addresses[d.all[0]]).CombinedOutput()
		if strings.Count(strings.Join(strings.Fields(string(out)), " "), phrase) < times {
			return fmt.Errorf("want %q %d times in the status: %s", phrase, times, out)
		}
		return nil
	})
}

// check stops the instances, so that nothing can commit later, and judges all histories.
func (d *tellerDrill) check(t *testing.T) {
	for _, p := range d.all {
		stopCleanly(t, p)
	}
	export, err := exec.Command(d.waltz, "log", "export", "--log", d.pair.URL(d.database)).Output()
	require.NoError(t, err)

	logs := map[string][]logged{} // by the number of the history
	for line := range strings.Lines(string(export)) {
		var entry logged
		_ = json.Unmarshal([]byte(line), &entry) // Waltz's own records are no transfers
		number, _, _ := strings.Cut(entry.Data.ID, "-")
		logs[number] = append(logs[number], entry)
	}

	for _, h := range d.histories {
		t.Logf("%s: %s", h.fault, h.summary())
		log := logs[strconv.Itoa(h.number)]
		if !assert.NoError(t, checkRequests(h.requests, log), "wrong: %s", h.fault) {
			evidence, _ := json.Marshal(map[string]any{"requests": h.requests, "log": log})
			require.NoError(t, os.WriteFile(filepath.Join(t.ArtifactDir(), fmt.Sprintf("history-%d.json", h.number)), evidence, 0o600))
		}
	}
}
