package captured

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/waltz"
)

// report is what a running sink tells the commands. It is stored as JSON.
type report struct {
	State           State  `json:"state"`
	Detail          string `json:"detail,omitempty"`
	Problem         string `json:"problem,omitempty"`
	CapturerProblem string `json:"capturer_problem,omitempty"`
	Contained       bool   `json:"-"`               // that problem concerns only invalid views
	Rebuilds        int64  `json:"rebuilds"`        // the number of requests that the sink had seen
	Views           string `json:"views,omitempty"` // see [Store.Views]
}

const (
	reportEvery   = 3 * time.Second // well within viewstate.CaptureSilenceMax
	signOffMax    = 5 * time.Second
	progressEvery = 5 * time.Second // in the log output
)

// hasOtherViews reports whether the last report comes from a file with other views than that of this process.
func (s *Store) hasOtherViews(st *state) bool {
	return st.report.Views != "" && st.report.Views != s.Views
}

// Describe adds the runner's state to a heartbeat. It may be called concurrently with Run.
func (r *Runner) Describe(ctx context.Context, state *heartbeat.State) {
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	if latest := r.Monitor.lastReport(); latest.State != Following {
		state.Waiting = cmp.Or(latest.Problem, latest.Detail, string(latest.State), "it is starting")
	}
	if shown := r.Monitor.Status().Version; shown != 0 {
		if v, err := r.store.load(ctx, &position{Version: shown}); err == nil {
			state.Damaged = v.Damaged
			state.DamagedVersion = shown
		}
	}
	partitions := r.Monitor.Partitions()
	state.Starting = len(partitions) == 0
	for _, p := range partitions {
		end, err := r.Log.HighWaterMark(ctx, p.Partition)
		if err != nil {
			state.Waiting = "its log does not answer"
			return
		}
		state.Backlog = &heartbeat.Backlog{End: int64(end)}
		if end <= p.HighWaterMark {
			return
		}
		for next, err := range r.Log.Read(ctx, p.Partition, p.HighWaterMark+1, p.HighWaterMark+1) {
			if err == nil {
				state.Backlog.WaitedMS = time.Since(next.Time).Milliseconds()
			}
		}
	}
}

// tell reports a state.
func (r *Runner) tell(state State, detail string) {
	if !r.Monitor.set(report{State: state, Detail: detail}) {
		return
	}
	parallel.Wake(r.news)
	if detail == "" {
		r.Logger.Info("sink is " + string(state))
	} else {
		r.Logger.Info("sink is "+string(state), "reason", detail)
	}
}

// fail reports a problem.
func (r *Runner) fail(problem error) {
	stopped := report{State: Stopped, Problem: problem.Error()}
	if cause, is := errors.AsType[capturerError](problem); is {
		stopped.CapturerProblem = cause.Error()
	}
	if r.Monitor.set(stopped) {
		parallel.Wake(r.news)
		r.Logger.Error("sink can't continue; readers keep the last consistent state", "problem", problem.Error())
	}
}

// keepReporting writes the report into the target, and logs the progress of copies, until ctx ends. A report
// that can't be written is skipped, because the runner meets the same trouble.
func (r *Runner) keepReporting(ctx context.Context) {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	logged := time.Now()
	end := waltz.None
	for reported := false; ; {
		select {
		case <-r.news:
		case <-tick.C:
		case <-ctx.Done():
			if reported {
				r.store.signOff(ctx)
			}
			return
		}
		latest := r.Monitor.lastReport()
		if latest.State == "" {
			continue
		}
		latest.CapturerProblem = cmp.Or(r.CapturerProblem(), latest.CapturerProblem)
		latest.Detail = r.Monitor.Status().Detail
		if latest.State == Following {
			latest.Detail = cmp.Or(latest.Detail, r.arriving(ctx, &end))
		}
		latest.Contained = latest.State == Following && r.contained.Load() == latest.CapturerProblem
		latest.Views = r.store.Views
		reported = true
		_ = r.store.setReport(ctx, latest)
		if time.Since(logged) >= progressEvery {
			logProgress(r.Logger, r.Monitor.Status().Progress)
			logged = time.Now()
		}
	}
}

func logProgress(log *slog.Logger, p Progress) {
	for _, c := range p.Copies {
		if c.Rows > 0 {
			log.Info("filling a mirror", "version", p.NewVersion, "table", c.Table, "rows", c.Rows, "of_about", max(c.Estimate, c.Rows))
		}
	}
}

// setReport stores a report. What readers need of it also has columns: see viewstate.CaptureState.
func (s *Store) setReport(ctx context.Context, r report) error {
	var stopped, capturerFails int
	if r.State == Stopped {
		stopped = 1
	}
	if r.CapturerProblem != "" && !r.Contained {
		capturerFails = 1
	}
	statement := fmt.Sprintf("UPDATE %s SET report = ?, stopped = ?, capturer_fails = ?, reported_at = %s", s.control, s.dialect.Now())
	_, err := s.exec(ctx, s.pool(), statement, encode(r), stopped, capturerFails)
	return err
}

// signOff makes the report stale, so that nobody waits for this process. If that fails, it becomes stale soon.
func (s *Store) signOff(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), signOffMax)
	defer cancel()
	_, _ = s.exec(ctx, s.pool(), "UPDATE "+s.control+" SET reported_at = 0")
}
