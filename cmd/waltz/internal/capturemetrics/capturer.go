// Package capturemetrics turns the status of a capturer, and of a sink that reads a capture, into
// Prometheus metrics.
package capturemetrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/capture/capturer"
)

var capturerStates = []capturer.State{
	capturer.Starting, capturer.Standby, capturer.Copying, capturer.Streaming, capturer.Retrying, capturer.Stopped,
}

// Capturer returns the metrics of the capturer of a capture. status must not block.
func Capturer(name string, status func() capturer.Status) prometheus.Collector {
	return prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		s := status()
		m := series{to: to, prefix: "waltz_capture_", labels: prometheus.Labels{"capture": name}}
		for _, state := range capturerStates {
			m.with("state", string(state)).flag("state", "1 for the state in which the capturer is.", state == s.State)
		}
		m.flag("problem", "1 if the capturer is retrying, or can't capture all that views need.", s.Problem != "")
		m.flag("stalled", "1 if the log has no recent position of the source, and is not nearing one.", s.Stall != "")
		m.counter("transactions_total", "Source transactions that have changed captured tables.", s.Transactions)
		m.counter("changes_total", "Changes of rows in those transactions.", s.Changes)
		m.counter("appended_bytes_total", "Bytes that were appended to the log.", s.Bytes)
		m.counter("retries_total", "Failures after which the capturer has tried again.", s.Retries)
		m.counter("copies_total", "Copies of tables that were started.", s.CopiesStarted)
		m.counter("copied_rows_total", "Rows that copies have read.", s.CopiedRows)
		if s.State == capturer.Standby { // the active capturer reports the rest
			return
		}
		m.gauge("lag_seconds", "Age of the source's state in the log, or 0 if the log lacks nothing.", s.Lag.Seconds())
		m.gauge("lag_bytes", "WAL of the source whose changes are not in the log yet.", float64(s.LagBytes))
		m.gauge("slot_wal_bytes", "WAL that the source keeps for the replication slot.", float64(s.WALBytes))
		var copies Copies
		for _, c := range s.Copies {
			copies.Add(c.Rows, c.Estimate)
		}
		copies.collect(m)
	})
}
