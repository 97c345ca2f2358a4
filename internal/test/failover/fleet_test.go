package failover

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// sinkFile counts how often each booking was applied.
const sinkFile = `sink: books
source:
  log: %s
  ignore: [card_issued, card_expired, noted]
  kinds:
    booked: { ID: text, Account: int64, Amount: int64 }
target: %s
ha: %s
views:
  - table: bookings
    key: { id: d.ID }
    set: { account: d.Account }
    add: { amount: d.Amount }
    count: [applied]
derived:
  - view: balances
    materialized: true
    sql: SELECT account, sum(amount) AS balance, sum(applied) AS bookings FROM bookings GROUP BY account
`

// program is a process that serves HTTP, and can be started again.
type program struct {
	*process.Child
	name    string
	url     string
	ready   string // path that answers 200 when it is ready
	command []string
	output  string // file with the output of all its runs

	variables []string // its whole environment; if nil, that of the test
}

func (p *program) start(t *testing.T) {
	t.Helper()
	cmd := exec.Command(p.command[0], p.command[1:]...)
	cmd.Env = p.variables
	child, err := process.Start(cmd, process.Options{Log: p.output, Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	p.Child = child
}

func (p *program) awaitReady(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, until(ctx, p.Alive, func(ctx context.Context) error {
		_, err := get(ctx, p.url+p.ready)
		return err
	}), "start %s", p.name)
}

func (p *program) stop(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, p.Stop(ctx, syscall.SIGTERM), "stop %s", p.name)
}

// fleet is a log with two partitions, and the processes that use the database.
type fleet struct {
	log         string
	statusFlags []string
	banks       []*program
	sink        *program
	gateway     *program
}

const reportPath = "/v1/reports/books/balances"

func startFleet(t *testing.T, bankDB, sinkDB, ha string) *fleet {
	waltz, err := commands.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	self, err := os.Executable()
	require.NoError(t, err)
	dir := t.TempDir()
	listen := dbtest.FreeAddress(t)
	f := &fleet{log: "waltz://" + listen}
	file := filepath.Join(dir, "books.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, sinkFile, f.log, sinkDB, ha), 0o600))
	f.statusFlags = []string{"--log", f.log, "--db", bankDB, "--sink", file}

	launch(t, "log", "/v1/log", waltz, "dev", "--dir", filepath.Join(dir, "log"), "--partitions", "2", "--listen", listen, "--http-listen")
	for _, name := range []string{"bank-1", "bank-2"} {
		f.banks = append(f.banks, launch(t, name, "/ready", self, "bank", "-log", f.log, "-db", bankDB, "-ha", ha, "-listen"))
	}
	f.sink = launch(t, "sink", "/healthz", waltz, "sink", "run", file, "--metrics-listen")
	f.gateway = launch(t, "gateway", reportPath, waltz, "gateway", "--log", f.log, "--sink", file, "--report", "books/*", "--http-listen")
	return f
}

// launch starts a program that ends with the test. The command ends with the flag for its address.
func launch(t *testing.T, name, ready string, command ...string) *program {
	p := spawn(t, name, ready, nil, command...)
	p.awaitReady(t)
	return p
}

// spawn is like launch, but does not wait until the program is ready.
func spawn(t *testing.T, name, ready string, variables []string, command ...string) *program {
	address := dbtest.FreeAddress(t)
	p := &program{
		name: name, url: "http://" + address, ready: ready, variables: variables,
		command: append(command, address), output: filepath.Join(t.ArtifactDir(), name+".log"),
	}
	p.start(t)
	t.Cleanup(func() {
		p.Kill()
		testrun.CheckRaces(t, p.output)
		if t.Failed() {
			t.Logf("end of the output of %s:\n%s", name, process.Tail(p.output, 15))
		}
	})
	return p
}

func (f *fleet) all() []*program { return append([]*program{f.sink, f.gateway}, f.banks...) }

// ended returns the programs that are not running.
func (f *fleet) ended() (ended []*program) {
	for _, p := range f.all() {
		if !p.Alive() {
			ended = append(ended, p)
		}
	}
	return ended
}

// startEnded starts the programs that are not running.
func (f *fleet) startEnded(t *testing.T) {
	ended := f.ended()
	for _, p := range ended {
		p.start(t)
	}
	for _, p := range ended {
		p.awaitReady(t)
	}
}

// deploy replaces both instances of the bank with a release that adds something.
func (f *fleet) deploy(t *testing.T, adds string) {
	for _, p := range f.banks {
		p.stop(t)
		p.command = append(p.command, "-adds", adds)
	}
	f.startEnded(t)
}

// reports returns the URL of the balances, by the name of the program that serves them.
func (f *fleet) reports() map[string]string {
	urls := map[string]string{f.gateway.name: f.gateway.url + reportPath}
	for _, p := range f.banks {
		urls[p.name] = p.url + "/balances"
	}
	return urls
}
