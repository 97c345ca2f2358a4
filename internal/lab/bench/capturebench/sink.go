package capturebench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench/measure"
	"github.com/waltz-log/waltz/internal/lab/process"
)

// sink is a waltz sink run with its own log. A plain view of each table gives it mirrors with all columns.
type sink struct {
	program, dir string
	source, db   *database
	materialized bool           // it also has the view totals
	child        *process.Child // the last one
}

type view struct {
	Name         string `json:"view"`
	SQL          string `json:"sql"`
	Materialized bool   `json:"materialized"`
}

func (s *sink) views() (all []view) {
	for _, t := range tables {
		all = append(all, view{Name: "live_" + t.name, SQL: "SELECT * FROM " + t.name})
	}
	if s.materialized {
		all = append(all, view{Name: "totals", SQL: totals, Materialized: true})
	}
	return all
}

func (s *sink) output() string { return filepath.Join(s.dir, "output") }

// start writes the sink's file, and starts a process.
func (s *sink) start(context.Context) error {
	log := url.URL{Scheme: "file", Path: filepath.Join(s.dir, "log")}
	text, err := json.Marshal(map[string]any{ // JSON is YAML
		"sink":    strings.TrimPrefix(s.source.name, "waltz_"),
		"source":  map[string]string{"postgres": s.source.address, "log": log.String()},
		"target":  s.db.address,
		"derived": s.views(),
	})
	if err != nil {
		return err
	}
	file := filepath.Join(s.dir, "sink.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	cmd := exec.Command(s.program, "sink", "run", file) //nolint:noctx // stop or kill ends it
	// A variable such as WALTZ_DB would override the file.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WALTZ_") })
	s.child, err = process.Start(cmd, process.Options{Log: s.output(), Detach: true, Orphan: syscall.SIGKILL})
	return err
}

// reach waits until readers see a value of the marker.
func (s *sink) reach(ctx context.Context, marker int64) error {
	return s.db.await(ctx, fmt.Sprintf("SELECT n = %d FROM live_marker", marker), s.failed)
}

// failed returns an error if the process has ended, or has logged an error.
func (s *sink) failed() error {
	last := process.Tail(s.output(), 10)
	if !s.child.Alive() || strings.Contains(last, " level=ERROR ") {
		return fmt.Errorf("the sink has failed:\n%s", last)
	}
	return nil
}

func (s *sink) cpu() (time.Duration, error) { return measure.ProcessCPU(s.child.Pid()) }

func (s *sink) peakMemory() (int64, error) { return measure.PeakMemory(s.child.Pid()) }

func (s *sink) stop(ctx context.Context) error { return s.child.Stop(ctx, syscall.SIGTERM) }

func (s *sink) kill() {
	if s.child != nil {
		s.child.Kill()
	}
}

// check compares each view with its SELECT on the source.
func (s *sink) check(ctx context.Context) error {
	for _, v := range s.views() {
		if err := s.db.compare(ctx, v.Name, s.source, v.SQL); err != nil {
			return err
		}
	}
	return nil
}
