package sinkrun

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/cmd/waltz/internal/capturemetrics"
	"github.com/waltz-log/waltz/internal/base/gauges"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/sinks"
)

// Collector returns the metrics of all sinks.
func (s *Supervisor) Collector() prometheus.Collector {
	var each Undeclared
	for _, r := range s.sinks {
		each = append(each, prometheus.WrapCollectorWith(r.labels, metrics.New(r)), prometheus.WrapCollectorWith(r.labels, sinkMetrics(r)))
		each = append(each, prometheus.WrapCollectorWith(r.labels, viewMetrics(r)))
		if r.Captured() {
			each = append(each, prometheus.WrapCollectorWith(r.labels, capturedMetrics(r)))
		}
	}
	return each
}

// Undeclared collects metrics without declaring their labels first, which differ from sink to sink.
type Undeclared []prometheus.Collector

// Describe implements prometheus.Collector.
func (Undeclared) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (all Undeclared) Collect(to chan<- prometheus.Metric) {
	for _, c := range all {
		c.Collect(to)
	}
}

// sinkMetrics shows whether a sink is up, how much writing it saves by folding the changes of a row,
// and what its materialized views cost.
func sinkMetrics(r *runningSink) prometheus.Collector {
	up := prometheus.NewDesc("waltz_sink_up", "0 if the sink has not started yet, has ended, or does not reach its log.", []string{"view"}, nil)
	made := prometheus.NewDesc("waltz_sink_changes_total", "Changes of rows that the rules have made.", []string{"view"}, nil)
	folded := prometheus.NewDesc("waltz_sink_folded_rows_total", "Rows into which these changes were folded before they were written.", []string{"view"}, nil)
	kept := prometheus.NewDesc("waltz_sink_materialized_seconds_total", "Time of the statements that keep a materialized view up to date.", []string{"view", "materialized"}, nil)
	return prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		to <- prometheus.MustNewConstMetric(up, prometheus.GaugeValue, gauges.OneIf(r.up()), r.Name())
		for name, took := range r.latest().MaterializedTimes() {
			to <- prometheus.MustNewConstMetric(kept, prometheus.CounterValue, took.Seconds(), r.Name(), name)
		}
		changes, rows := r.latest().Folds()
		to <- prometheus.MustNewConstMetric(made, prometheus.CounterValue, float64(changes), r.Name())
		to <- prometheus.MustNewConstMetric(folded, prometheus.CounterValue, float64(rows), r.Name())
	})
}

// viewMetrics shows which materialized views are broken or being filled, and whether their clock advances.
func viewMetrics(r *runningSink) prometheus.Collector {
	labels := []string{"view", "materialized"}
	broken := prometheus.NewDesc("waltz_sink_materialized_broken", "1 if the SELECT of a materialized view fails, and so do its readers.", labels, nil)
	filling := prometheus.NewDesc("waltz_sink_materialized_filling", "1 while a new or edited materialized view is filled.", labels, nil)
	overdue := prometheus.NewDesc("waltz_sink_clock_overdue_seconds", "How long ago the clock of the materialized views should have advanced.", []string{"view"}, nil)
	return prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		status := r.latest().MaterializedStatus()
		for _, v := range status.Views {
			to <- prometheus.MustNewConstMetric(broken, prometheus.GaugeValue, gauges.OneIf(v.State == sinks.ViewBroken), r.Name(), v.Name)
			to <- prometheus.MustNewConstMetric(filling, prometheus.GaugeValue, gauges.OneIf(v.State == sinks.ViewFilling), r.Name(), v.Name)
		}
		if !status.Clock.IsZero() {
			late := max(0, time.Since(status.Clock)-status.Tick)
			to <- prometheus.MustNewConstMetric(overdue, prometheus.GaugeValue, late.Seconds(), r.Name())
		}
	})
}

// capturedMetrics shows how far a captured sink and its own capturer are behind the source.
func capturedMetrics(r *runningSink) prometheus.Collector {
	all := Undeclared{capturemetrics.Sink(r.Name(), func() capturemetrics.SinkStatus { return capturedStatus(r) })}
	if r.OwnsCapture() {
		all = append(all, capturemetrics.Capturer(r.Capture(), func() capturer.Status {
			if status, running := r.CapturerStatus(); running {
				return status
			}
			return capturer.Status{State: capturer.Starting}
		}))
	}
	return all
}

// lagIgnored is how long a commit may wait in the log before it counts as lag. Otherwise the first commit
// after a quiet hour would show as a lag of an hour while it is applied.
const lagIgnored = time.Second

func capturedStatus(r *runningSink) capturemetrics.SinkStatus {
	s := r.CaptureStatus()
	status := capturemetrics.SinkStatus{
		State:        string(s.State),
		Problem:      s.Problem != "",
		Position:     s.Position,
		PositionTime: s.PositionTime,
		CaughtUp:     s.State == sinks.CaptureFollowing,
	}
	for _, p := range r.Status() {
		if p.Lag(time.Now()).Age > lagIgnored {
			status.CaughtUp = false
		}
	}
	for _, c := range s.Copies {
		status.Copies.Add(c.Rows, c.Estimate)
	}
	if own, running := r.CapturerStatus(); running {
		status.Capturer = &own
	}
	return status
}
