package backup

import "github.com/prometheus/client_golang/prometheus"

// Collectors returns the metrics of the backup.
func (m *Monitor) Collectors() []prometheus.Collector {
	gauge := func(name, help string, value func(Status) float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return value(m.Status()) })
	}
	counter := func(name, help string, value func(Status) int64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value(m.Status())) })
	}
	return []prometheus.Collector{
		gauge("waltz_backup_lag_seconds", "The backup has everything that was acknowledged longer ago than this.",
			func(s Status) float64 { return s.Lag.Seconds() }),
		gauge("waltz_backup_transactions", "Transactions in the backup.",
			func(s Status) float64 { return float64(s.Stored) }),
		counter("waltz_backup_written_bytes_total", "Bytes of transactions that this process has stored.",
			func(s Status) int64 { return s.Added.Bytes }),
		counter("waltz_backup_written_objects_total", "Objects that this process has stored.",
			func(s Status) int64 { return s.Added.Objects }),
		counter("waltz_backup_failures_total", "Reads of the log and writes to the destination that have failed and were tried again.",
			func(s Status) int64 { return s.Failures }),
	}
}
