// Package statustest checks what waltz status says during a test. After a fault, it must turn within 30 s
// and name the cause first. After the repair, it must turn back. Without a fault, it must stay green.
//
// It runs the program, as an operator does.
package statustest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

const (
	// turnMax is the time after which a new run of the command must have the right answer.
	turnMax = 30 * time.Second
	pause   = 200 * time.Millisecond
)

// Status is the command waltz status for one deployment.
type Status struct {
	t       testing.TB
	program string
	args    []string
}

// New returns the status with some flags. Unless they have --timeout, it allows for an overloaded machine.
func New(t testing.TB, programs *testrun.Programs, flags ...string) *Status {
	t.Helper()
	program, err := programs.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	return &Status{t, program, append([]string{"status", "--output", "json", "--timeout", "2m"}, flags...)}
}

// ask runs the command. It may be called from any goroutine.
func (s *Status) ask() (v health.Verdict) {
	cmd := exec.Command(s.program, s.args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	assert.NoError(s.t, json.Unmarshal(out, &v), "%v: %s", err, &stderr)
	assert.Equal(s.t, v.Well, err == nil, "the exit code: %v", err)
	return v
}

func describe(v health.Verdict) string {
	text := v.Title
	for _, f := range v.Findings() {
		text += fmt.Sprintf("\n%s: %s [%s] %s", f.Level, f, f.Runbook, f.Command)
	}
	return text
}

func (s *Status) await(what string, done func(health.Verdict) bool) health.Verdict {
	s.t.Helper()
	for began := time.Now(); ; {
		late := time.Since(began) > turnMax
		v := s.ask()
		if done(v) {
			s.t.Logf("waltz status, after %.1f s: %s", time.Since(began).Seconds(), describe(v))
			return v
		}
		require.False(s.t, late, "waltz status does not say %s: %s", what, describe(v))
		require.NoError(s.t, retry.Sleep(s.t.Context(), pause+time.Since(began)/10))
	}
}

// Turns waits until the first problem has a runbook and matches a regular expression. It returns that problem.
func (s *Status) Turns(page runbook.Page, cause string) health.Finding {
	s.t.Helper()
	pattern := regexp.MustCompile(cause)
	return s.await(fmt.Sprintf("%q (%s) first", cause, page), func(v health.Verdict) bool {
		all := v.Findings()
		return v.Problems() > 0 && all[0].Runbook == page && pattern.MatchString(all[0].String())
	}).Findings()[0]
}

// TurnsAfterRestore waits until the first problem is a restore that has left a view ahead. It returns the view's problem.
func (s *Status) TurnsAfterRestore() health.Finding {
	s.t.Helper()
	return s.await("a restore first, and a view beneath it", func(v health.Verdict) bool {
		all := v.Findings()
		return len(all) > 1 && strings.HasPrefix(all[0].String(), "log: It was restored") && all[1].Stands
	}).Findings()[1]
}

// Repairs runs the command of a problem in a shell, and waits until all is well. variables are such as "DB=...".
func (s *Status) Repairs(f health.Finding, variables ...string) {
	s.t.Helper()
	require.NotEmpty(s.t, f.Command, "%s", f)
	cmd := exec.CommandContext(s.t.Context(), "sh", "-uc", f.Command)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(s.program)+string(filepath.ListSeparator)+os.Getenv("PATH"))
	cmd.Env = append(cmd.Env, variables...)
	out, err := cmd.CombinedOutput()
	require.NoError(s.t, err, "%s\n%s", f.Command, out)
	s.TurnsGreen()
}

// TurnsGreen waits until all is well.
func (s *Status) TurnsGreen() {
	s.t.Helper()
	s.await("that all is well", func(v health.Verdict) bool { return v.Well })
}

// StaysGreen waits until all is well. That must then hold while a function runs, and at its end.
func (s *Status) StaysGreen(during func()) {
	s.t.Helper()
	s.TurnsGreen()
	green := func() bool {
		v := s.ask()
		return assert.True(s.t, v.Well, "false alarm: %s", describe(v))
	}
	stop := parallel.Start(s.t.Context(), func(ctx context.Context) {
		for green() {
			if retry.Sleep(ctx, pause) != nil {
				return
			}
		}
	})
	defer stop()
	during()
	green()
}
