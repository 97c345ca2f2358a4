//go:build regions

package regions

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// patience limits each wait. It is no promise, and is enough for a busy machine.
const patience = 3 * time.Minute

var (
	programs testrun.Programs
	began    = time.Now()

	// session ends at Ctrl-C. The test then fails at its next wait, and cleans up as usual.
	session context.Context
)

func TestMain(m *testing.M) {
	if !process.SeesSockets() {
		fmt.Fprintln(os.Stderr, "The model of regions needs Linux, because it reads /proc to find the site of a caller.")
		os.Exit(1)
	}

	var stop func()
	session, stop = signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	defer programs.Remove()
	m.Run()
}

func program(t *testing.T, pkg string) string {
	path, err := programs.Path(pkg)
	require.NoError(t, err)
	return path
}

// say prints a line of progress.
func say(format string, args ...any) {
	fmt.Printf("%4.0f s  %s\n", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
}

// await fails the test unless try succeeds in the end.
func await(t *testing.T, what string, try func() error) {
	t.Helper()
	if err := eventually(t, what, try); err != nil {
		t.Fatalf("waited %s for %s: %v", patience, what, err)
	}
}

// eventually repeats try until it succeeds, or else returns its last error. It explains a long wait.
func eventually(t *testing.T, what string, try func() error) error {
	t.Helper()
	explained := time.Now()
	for deadline := time.Now().Add(patience); session.Err() == nil; retry.Sleep(session, 300*time.Millisecond) {
		err := try()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		if time.Since(explained) > 20*time.Second {
			say("Still waiting for %s: %v", what, err)
			explained = time.Now()
		}
	}
	t.Fatal("interrupted")
	return nil
}

// unless returns an error if a condition is false.
func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
