package sinkrun

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/sinks"
)

// Healthy returns an error if a sink needs an operator, or has not reached its log yet. Lag is no error.
func (s *Supervisor) Healthy() error {
	var wrong []error
	for _, r := range s.sinks {
		if err := r.failed.Load(); err != nil {
			wrong = append(wrong, fmt.Errorf("sink %s has ended; the log output of this process says why", r))
			continue
		}
		if !r.connected.Load() {
			wrong = append(wrong, fmt.Errorf("sink %s is waiting for its log", r))
		}
		for _, p := range r.Status() {
			if p.NeedsSomebody() {
				wrong = append(wrong, fmt.Errorf("sink %s, partition %d: %s, %s %s", r, p.Partition, p.State, p.Fault.Code, p.Fault.Text))
			}
		}
		if r.Captured() {
			wrong = append(wrong, healthyCaptured(r))
		}
	}
	return errors.Join(wrong...)
}

// Ready returns an error until the views of all sinks can be read.
func (s *Supervisor) Ready() error {
	var wrong []error
	for _, r := range s.sinks {
		if reason := r.unready(); reason != "" {
			wrong = append(wrong, fmt.Errorf("sink %s %s", r, reason))
		}
	}
	return errors.Join(wrong...)
}

// unready returns why the views of a sink can't be read, or "".
func (r *runningSink) unready() string {
	switch {
	case r.failed.Load() != nil:
		return "has ended; the log output of this process says why"
	case r.Captured() && r.CaptureStatus().Version == 0:
		return "has not published its first copy yet"
	case r.view.Load() == nil:
		return "has not started yet"
	}
	for _, v := range r.latest().MaterializedStatus().Views {
		if v.State == sinks.ViewBroken || v.State == sinks.ViewFilling {
			return fmt.Sprintf("has the materialized view %s, which is %s", v.Name, v.State)
		}
	}
	return ""
}

// healthyCaptured returns an error if a captured sink or its own capturer can't follow the source.
func healthyCaptured(r *runningSink) (err error) {
	if problem := r.CaptureStatus().Problem; problem != "" {
		err = fmt.Errorf("sink %s: %s", r, problem)
	}
	if own, running := r.CapturerStatus(); running {
		err = errors.Join(err, HealthyCapturer(r.Capture(), own))
	}
	return err
}

// HealthyCapturer returns an error if a capturer does not capture all that it should. One that stands by
// or is only behind is healthy.
func HealthyCapturer(name string, s capturer.Status) error {
	if s.Problem != "" {
		return fmt.Errorf("capture %s, %s: %s", name, s.State, s.Problem)
	}
	return nil
}

// Connected returns an error if no sink is up. One that is down must not keep callers from the others' reports.
func (s *Supervisor) Connected(context.Context) error {
	if !slices.ContainsFunc(s.sinks, (*runningSink).up) {
		return errors.New("no sink follows its log")
	}
	return nil
}
