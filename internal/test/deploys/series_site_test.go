package deploys

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// site runs the club's processes on a log and a database, and plays its callers and its provider.
type site struct {
	t        *testing.T
	log      string
	database *database
	provider string
	output   string // the file with the output of all processes, and the steps of the test

	mu      sync.Mutex
	targets []*clubProcess
	orders  int
	paid    []string
	keys    map[string][]string // that the provider has got, by what it was to do
}

type clubProcess struct {
	*process.Child
	url string
}

func newSite(t *testing.T, system string) *site {
	s := &site{t: t, database: newDatabase(t, system), output: filepath.Join(t.TempDir(), "output"), keys: map[string][]string{}}
	s.log = "waltz://" + openLog(t, vfs.NewMem(), 2, new(clock)).node.Addr().String()
	provider := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		what, key := r.FormValue("what"), r.Header.Get("Idempotency-Key")
		if !slices.Contains(s.keys[what], key) {
			s.keys[what] = append(s.keys[what], key)
		}
	}))
	s.provider = provider.URL
	t.Cleanup(func() {
		provider.Close()
		if t.Failed() {
			text, _ := os.ReadFile(s.output)
			t.Log(string(text))
		}
	})
	return s
}

func (s *site) note(format string, args ...any) {
	file, err := os.OpenFile(s.output, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	require.NoError(s.t, err)
	defer file.Close()
	fmt.Fprintf(file, "=== %s %s\n", time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
}

func (s *site) command(file string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), file, args...)
	cmd.Env = append(os.Environ(), "WALTZ_LOG="+s.log, "WALTZ_DB="+s.database.address, "WALTZ_LOG_LEVEL=warn", "WALTZ_STOP_DELAY=0")
	return cmd
}

func (s *site) club(code source, args ...string) *exec.Cmd {
	code.Provider = s.provider
	text, err := json.Marshal(code)
	require.NoError(s.t, err)
	cmd := s.command(os.Args[0], args...)
	cmd.Env = append(cmd.Env, sourceVariable+"="+string(text))
	return cmd
}

// run runs a command to its end, and reports whether its exit code is 0.
func (s *site) run(cmd *exec.Cmd) (stdout []byte, ok bool) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	s.note("%v: %v\n%s%s", cmd.Args[1:], err, stdout, &stderr)
	if strings.Contains(stderr.String(), "just stop that release") { // a rollback can't tell its index from a typo
		return stdout, true
	}
	require.Contains(s.t, []int{0, 1}, cmd.ProcessState.ExitCode())
	return stdout, err == nil
}

// start starts an instance. It gets requests whenever it is ready.
func (s *site) start(code source, args ...string) *clubProcess {
	address := dbtest.FreeAddress(s.t)
	s.note("%s starts with %+v", address, code)
	child, err := process.Start(s.club(code, append(args, "--listen", address)...), process.Options{Log: s.output, Orphan: syscall.SIGKILL})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { child.Kill() })
	p := &clubProcess{child, "http://" + address}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.targets = slices.DeleteFunc(s.targets, func(p *clubProcess) bool { return !p.Alive() })
	s.targets = append(s.targets, p)
	return p
}

func (s *site) stop(p *clubProcess) {
	s.note("%s stops", p.url)
	_ = p.Signal(syscall.SIGTERM) // an outdated instance has ended by itself
	s.awaitEnd(p)
}

func (s *site) awaitEnd(p *clubProcess) {
	s.t.Helper()
	select {
	case <-p.Ended():
	case <-time.After(waitMax):
		require.Fail(s.t, "the instance does not end", p.url)
	}
}

func (s *site) get(p *clubProcess, path string) error {
	return send(s.t.Context(), "GET", p.url+path, "", nil)
}

// awaitServing waits until an instance is ready. From that moment, it must answer its report and take payments.
func (s *site) awaitServing(p *clubProcess) {
	s.t.Helper()
	await(s.t, p.url+" is ready", func() error {
		require.True(s.t, p.Alive(), "%s has ended", p.url)
		return s.get(p, "/readyz")
	})
	require.NoError(s.t, s.get(p, "/takings"))
	for range tills {
		require.NoError(s.t, s.pay(s.t.Context(), p, nil))
	}
}

// tills are the partition keys of the payments.
const tills = "abcd"

// pay makes a new payment. With a text, the payment uses all columns that the instance has.
func (s *site) pay(ctx context.Context, p *clubProcess, text *string) error {
	s.mu.Lock()
	s.orders++
	n := s.orders
	s.mu.Unlock()
	body := payment{Ref: fmt.Sprintf("%c%d", tills[n%len(tills)], n), Cents: int64(n % 7), Voucher: text, Note: text}
	if n%5 == 0 {
		body.RemindAt = new(time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC))
	}
	if err := send(ctx, "POST", p.url+"/payments", body.Ref, body); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paid = append(s.paid, body.Ref)
	return nil
}

// load sends payments to the instances until ctx ends. It also closes months, and repeats each of those requests
// at other instances.
func (s *site) load(ctx context.Context) {
	pace := time.Tick(25 * time.Millisecond)
	for n := 0; ctx.Err() == nil; n++ {
		<-pace
		s.mu.Lock()
		p := s.targets[n%len(s.targets)]
		s.mu.Unlock()
		probe, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		err := send(probe, "GET", p.url+"/readyz", "", nil)
		cancel()
		if err == nil {
			_ = s.pay(ctx, p, nil) // the instance may be killed or fenced at any moment
			_ = closeMonth(ctx, p, fmt.Sprint("m", n/8))
		}
	}
}

func closeMonth(ctx context.Context, p *clubProcess, month string) error {
	return send(ctx, "POST", p.url+"/months/"+month, month, monthClosed{month})
}

// send returns an error unless a request gets the status 200.
func send(ctx context.Context, method, url, key string, body any) error {
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(data))
	if err != nil {
		return err
	}
	request.Close = true
	request.Header.Set("Idempotency-Key", key)
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return errors.New(url + ": " + answer.Status + " " + string(text))
	}
	return err
}
