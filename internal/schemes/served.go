package schemes

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/pglog"
)

// Served is a prometheus.Collector for the log in PostgreSQL that the process has opened last, if any.
type Served struct{ log atomic.Pointer[pglog.Log] }

// Opened implements [pglog.Options.Opened].
func (s *Served) Opened(log *pglog.Log) { s.log.Store(log) }

// Describe describes nothing, because the metrics depend on the log.
func (s *Served) Describe(chan<- *prometheus.Desc) {}

// Collect sends the metrics of the log.
func (s *Served) Collect(metrics chan<- prometheus.Metric) {
	if log := s.log.Load(); log != nil {
		for _, c := range log.Collectors() {
			c.Collect(metrics)
		}
	}
}
