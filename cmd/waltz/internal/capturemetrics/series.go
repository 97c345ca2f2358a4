package capturemetrics

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/base/gauges"
)

// series sends metrics that share the beginning of their names, and their labels.
type series struct {
	to     chan<- prometheus.Metric
	prefix string
	labels prometheus.Labels
}

// with returns the series with one more label.
func (s series) with(label, value string) series {
	s.labels = maps.Clone(s.labels)
	s.labels[label] = value
	return s
}

func (s series) send(name, help string, kind prometheus.ValueType, value float64) {
	s.to <- prometheus.MustNewConstMetric(prometheus.NewDesc(s.prefix+name, help, nil, s.labels), kind, value)
}

func (s series) gauge(name, help string, value float64) {
	s.send(name, help, prometheus.GaugeValue, value)
}

func (s series) counter(name, help string, value int64) {
	s.send(name, help, prometheus.CounterValue, float64(value))
}

func (s series) flag(name, help string, set bool) {
	s.gauge(name, help, gauges.OneIf(set))
}

// Copies sums up the unfinished copies of tables.
type Copies struct{ count, rows, estimate int64 }

// Add adds a copy that has some rows so far. Its estimate may be too low, or 0.
func (c *Copies) Add(rows, estimate int64) {
	c.count++
	c.rows += rows
	c.estimate += max(rows, estimate)
}

func (c Copies) collect(m series) {
	m.gauge("unfinished_copies", "Tables whose copy is not complete.", float64(c.count))
	m.gauge("copy_rows", "Rows that the unfinished copies have so far.", float64(c.rows))
	m.gauge("copy_estimated_rows", "About how many rows the unfinished copies will have.", float64(c.estimate))
}
