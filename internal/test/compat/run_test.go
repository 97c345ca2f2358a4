package compat

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// patient returns a context for something that must happen, however busy the machine is.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// try runs a program to its end. If that fails, the error has its stderr.
func try(ctx context.Context, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = errors.Join(errors.New(cmd.String()), err, errors.New(stderr.String()))
	}
	return string(out), err
}

// run runs a program that must succeed, and returns its stdout.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := try(patient(t), program, args...)
	require.NoError(t, err, out)
	return out
}

// await waits until try succeeds.
func await(t *testing.T, try func(context.Context) error) {
	t.Helper()
	require.NoError(t, process.Until(patient(t), nil, paced(try)))
}

// paced makes a failed attempt last a little longer. Attempts start processes or connect to databases, so the pace of
// process.Until would take the processor from what they wait for.
func paced(try func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		err := try(ctx)
		if err != nil {
			<-time.After(50 * time.Millisecond)
		}
		return err
	}
}

// daemon is a program that runs beside the test.
type daemon struct {
	*process.Child
	log string
}

func start(t *testing.T, program string, args ...string) *daemon {
	t.Helper()
	d := &daemon{log: filepath.Join(t.TempDir(), "log")}
	var err error
	d.Child, err = process.Start(exec.Command(program, args...), process.Options{Log: d.log, Orphan: syscall.SIGKILL})
	require.NoError(t, err)
	t.Cleanup(func() {
		if d.Kill(); t.Failed() {
			t.Logf("%s %s:\n%s", program, args, process.Tail(d.log, 20))
		}
	})
	return d
}

// until waits until try succeeds. The daemon must not end before.
func (d *daemon) until(t *testing.T, try func(context.Context) error) {
	t.Helper()
	require.NoError(t, process.Until(patient(t), d.Alive, paced(try)))
}

// said returns how often the daemon has printed a text.
func (d *daemon) said(text string) int {
	log, _ := os.ReadFile(d.log)
	return strings.Count(string(log), text)
}

// says waits until the daemon has printed a text so many times.
func (d *daemon) says(t *testing.T, text string, times int) {
	t.Helper()
	d.until(t, func(context.Context) error {
		if d.said(text) < times {
			return errors.New("it has not said " + text)
		}
		return nil
	})
}

// serves waits until a URL answers with status 200.
func (d *daemon) serves(t *testing.T, url string) {
	t.Helper()
	d.until(t, func(ctx context.Context) error {
		status, body, err := request(ctx, "GET", url, "", "")
		if err == nil && status != http.StatusOK {
			err = errors.New(body)
		}
		return err
	})
}

// stop sends SIGINT, after which the exit code must be 0.
func (d *daemon) stop(t *testing.T) {
	t.Helper()
	require.NoError(t, d.Stop(patient(t), syscall.SIGINT))
	require.Zero(t, d.State().ExitCode())
}

// request sends JSON with an idempotency key. Both may be empty.
func request(ctx context.Context, method, url, key, body string) (status int, answer string, err error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	r.Header.Set("Content-Type", "application/json")
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	return got.StatusCode, string(text), err
}

// decode returns the value of a JSON text.
func decode[T any](t *testing.T, text string) T {
	t.Helper()
	var value T
	require.NoError(t, json.Unmarshal([]byte(text), &value), text)
	return value
}
