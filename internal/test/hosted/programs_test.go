package hosted

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func (s *site) build(pkg string, flags ...string) string {
	file, err := programs.Path(pkg, flags...)
	require.NoError(s, err)
	return file
}

func (s *site) billing() string { return s.build("./examples/billing") }

// secondVersion builds billing with Version 2.
func (s *site) secondVersion() string {
	original, err := filepath.Abs(root + "examples/billing/main.go")
	require.NoError(s, err)
	text, err := os.ReadFile(original)
	require.NoError(s, err)

	changed := filepath.Join(s.TempDir(), "main.go")
	s.write(changed, strings.Replace(string(text), `Name: "billing"`, `Name: "billing", Version: 2`, 1))
	s.write(changed+".json", fmt.Sprintf(`{"Replace": {%q: %q}}`, original, changed))
	return s.build("./examples/billing", "-overlay", changed+".json")
}

func (s *site) command(file string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), file, args...)
	cmd.Env = append(os.Environ(), "WALTZ_LOG="+s.address, "WALTZ_DB="+s.address, "WALTZ_STOP_DELAY=0")
	return cmd
}

// start starts a process that ends with the test.
func (s *site) start(file string, args ...string) *process.Child {
	log := filepath.Join(s.TempDir(), "log")
	child, err := process.Start(s.command(file, args...), process.Options{Log: log, Orphan: syscall.SIGKILL})
	require.NoError(s, err)

	s.Cleanup(func() {
		<-child.Ended()
		if s.Failed() {
			output := regexp.MustCompile(`.*charged.*\n?`).ReplaceAllString(process.Tail(log, 5000), "")
			s.Logf("%v, %s:\n%s", args, child.State(), output)
		}
	})
	return child
}

// instance is a running billing service.
type instance struct {
	*process.Child
	url string
}

// serve returns when a new instance is ready.
func (s *site) serve(file string) *instance {
	s.Helper()
	address := dbtest.FreeAddress(s)
	i := &instance{s.start(file, "--listen", address), "http://" + address}

	s.eventually(func(c *assert.CollectT) {
		code, body := call(s.Context(), http.MethodGet, i.url+"/readyz", "")
		assert.True(c, code == http.StatusOK || !i.Alive(), body)
	})
	require.True(s, i.Alive(), "the instance has ended")
	return i
}

const sinkFile = `
sink: customers
source:
  log: ${env:WALTZ_LOG}
  kinds:
    subscribed: { ID: text, Customer: text, Plan: text, Start: text }
target: ${env:WALTZ_DB}
views:
  - table: customers
    key: { customer: d.Customer }
    set: { plan: d.Plan }
derived:
  - view: plans
    materialized: true
    sql: SELECT plan, count(*) AS n FROM customers GROUP BY plan
`

func (s *site) startSink() *process.Child {
	file := filepath.Join(s.TempDir(), "customers.yaml")
	s.write(file, sinkFile)
	return s.start(s.build("./cmd/waltz"), "sink", "run", file)
}

func (s *site) status(flags ...string) (code int, output string) {
	cmd := s.command(s.build("./cmd/waltz"), append([]string{"status", "--timeout", "40s"}, flags...)...)
	printed, _ := cmd.CombinedOutput() // the exit code tells
	return cmd.ProcessState.ExitCode(), string(printed)
}

func (s *site) statusSoonSays(code int, text string, flags ...string) {
	s.Helper()
	s.eventually(func(c *assert.CollectT) {
		got, output := s.status(flags...)
		require.Equal(c, code, got, output)
		require.Contains(c, output, text)
	})
}
