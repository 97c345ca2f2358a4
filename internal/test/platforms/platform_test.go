//go:build platforms

package platforms

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// waitMax is generous, because emulated programs are slow.
const waitMax = 3 * time.Minute

// platform has the programs that were built for one system, and runs them.
type platform struct {
	name     string
	system   string
	arch     string
	bin      string
	suffix   string   // of the programs' files
	emulator []string // empty for this machine's own platform
}

// build compiles the programs in these folders of the module.
func build(t *testing.T, system, arch string, folders ...string) platform {
	p := platform{name: system + "_" + arch, system: system, arch: arch, bin: t.TempDir()}
	p.compile(t, "build", folders...)
	return p
}

// compile adds programs to the platform, with go build or go test.
func (p platform) compile(t *testing.T, command string, args ...string) {
	flags := []string{command, "-buildvcs=false", "-trimpath", "-ldflags=-s -w", "-o", p.bin + "/"}
	cmd := exec.CommandContext(t.Context(), "go", append(flags, args...)...)
	cmd.Dir = "../../.."
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.system, "GOARCH="+p.arch)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func (p platform) command(ctx context.Context, dir, program string, args ...string) *exec.Cmd {
	words := slices.Concat(p.emulator, []string{filepath.Join(p.bin, program+p.suffix)}, args)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = dir
	return cmd
}

// try runs a program in a folder, and returns its output. That goes through a file, because Wine's own
// processes would keep a pipe open.
func (p platform) try(t *testing.T, dir, program string, args ...string) (string, error) {
	log := filepath.Join(t.TempDir(), "output")
	child, err := process.Start(p.command(t.Context(), dir, program, args...), process.Options{Log: log, Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	failure := child.Wait(t.Context())

	out, err := os.ReadFile(log)
	require.NoError(t, err)
	return string(out), failure
}

// run is like try, but the program must succeed.
func (p platform) run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	out, err := p.try(t, dir, program, args...)
	require.NoError(t, err, "%s %s on %s: %s", program, args, p.name, out)
	return out
}

// server is a running program that answers HTTP.
type server struct {
	*process.Child
	address string
	log     string
}

// serve starts a program, and waits until it answers a path. The last argument is the flag for its address.
func (p platform) serve(t *testing.T, dir, readyPath, program string, args ...string) server {
	t.Helper()
	s := server{address: dbtest.FreeAddress(t), log: filepath.Join(t.TempDir(), "output")}
	cmd := p.command(t.Context(), dir, program, append(args, s.address)...)
	var err error
	s.Child, err = process.Start(cmd, process.Options{Log: s.log, Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() {
		s.Kill()
		if t.Failed() {
			t.Logf("%s on %s: %s", program, p.name, process.Tail(s.log, 20))
		}
	})

	s.await(t, readyPath)
	return s
}

// await returns the first answer to a path that has status 200.
func (s server) await(t *testing.T, path string) (body string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitMax)
	defer cancel()
	require.NoError(t, process.Until(ctx, s.Alive, func(ctx context.Context) (err error) {
		body, err = s.call(ctx, "GET", path, "", "")
		return err
	}))
	return body
}

// post returns the answer to a request that must succeed.
func (s server) post(t *testing.T, path, idempotencyKey, body string) string {
	t.Helper()
	answer, err := s.call(t.Context(), "POST", path, idempotencyKey, body)
	require.NoError(t, err)
	return answer
}

// refusal is an answer with another status than 200.
type refusal struct{ status, body string }

func (r refusal) Error() string { return r.status + ": " + r.body }

func (s server) call(ctx context.Context, method, path, idempotencyKey, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+s.address+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	if idempotencyKey != "" {
		request.Header.Set("Idempotency-Key", idempotencyKey)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return "", refusal{response.Status, string(answer)}
	}
	return string(answer), nil
}

// folder returns a new folder, with a file in it.
func folder(t *testing.T, file, text string) string {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	return dir
}
