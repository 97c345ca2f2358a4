// Package metrics exports the state of services and appliers to Prometheus. It is a package of its
// own, so that applications without Prometheus don't import it. Pass your view, or your service of
// package [applier/service], to [New].
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/gauges"
)

// View is the part of an applier that a Collector reads. [applier.Applier] implements
// it.
type View interface {
	Name() string
	Status() []applier.PartitionStatus
}

// Collector returns the metrics of views to Prometheus. It reads the views' Status each
// time that Prometheus asks. Register it once.
type Collector struct {
	views []View
	now   func() time.Time
}

// New returns a collector for views.
func New(views ...View) *Collector { return &Collector{views, time.Now} }

// metric is an entry of the catalogue.
type metric struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(applier.PartitionStatus, time.Time) float64
}

func gauge(name, help string, value func(applier.PartitionStatus, time.Time) float64) metric {
	return metric{describe(name, help), prometheus.GaugeValue, value}
}

func counter(name, help string, value func(applier.PartitionStatus) uint64) metric {
	return metric{describe(name, help), prometheus.CounterValue, func(s applier.PartitionStatus, _ time.Time) float64 { return float64(value(s)) }}
}

func describe(name, help string, more ...string) *prometheus.Desc {
	return prometheus.NewDesc("waltz_applier_"+name, help, append([]string{"view", "partition"}, more...), nil)
}

// catalogue has all metrics except the state. Useful alarms are: needs_somebody is 1, a
// view has been retrying for long, the lag grows, or there are dead letters or skipped
// transactions.
var catalogue = []metric{
	gauge("high_water_mark", "High-water mark of the view: it contains the transactions up to this ID.", func(s applier.PartitionStatus, _ time.Time) float64 { return float64(s.HighWaterMark) }),
	gauge("lag_transactions", "Number of transactions that the view is behind the log.", func(s applier.PartitionStatus, now time.Time) float64 { return float64(s.Lag(now).Transactions) }),
	gauge("lag_seconds", "Age of the oldest transaction that has arrived and is not applied.", func(s applier.PartitionStatus, now time.Time) float64 { return s.Lag(now).Age.Seconds() }),
	gauge("state_seconds", "How long the state has lasted.", func(s applier.PartitionStatus, now time.Time) float64 { return now.Sub(s.Since).Seconds() }),
	gauge("epoch", "Number that grows when another instance takes the lease, and when dead letters are retried or discarded.", func(s applier.PartitionStatus, _ time.Time) float64 { return float64(s.Epoch) }),
	gauge("dead_letters", "Transactions that the view lacks, because they are dead letters or wait behind one. If it is not 0, the view is incomplete.", func(s applier.PartitionStatus, _ time.Time) float64 { return float64(s.Open - s.Holes) }),
	gauge("held_letters", "Transactions that wait behind a dead letter. They are part of dead_letters.", func(s applier.PartitionStatus, _ time.Time) float64 { return float64(s.Held) }),
	gauge("needs_somebody", "1 if the partition has stopped, or has trouble that does not pass by itself, such as a full disk.", needsSomebody),
	gauge("sql_transaction_max", "Largest size of an SQL transaction, after a larger one was too much for the database. 0 means that only the options limit it.", func(s applier.PartitionStatus, _ time.Time) float64 { return float64(s.SizeMax) }),
	gauge("skipped", "Transactions that PolicySkip has ever left out. Their effects are lost.", func(s applier.PartitionStatus, _ time.Time) float64 { return float64(s.Skipped) }),
	counter("retried_letters_total", "Dead letters that this instance applied after all.", func(s applier.PartitionStatus) uint64 { return s.Retried }),
	counter("applied_total", "Transactions with effects that this instance applied.", func(s applier.PartitionStatus) uint64 { return s.Applied }),
	counter("batches_total", "SQL transactions that this instance committed.", func(s applier.PartitionStatus) uint64 { return s.Batches }),
	counter("skipped_already_applied_total", "Transactions that another instance had applied already.", func(s applier.PartitionStatus) uint64 { return s.Already }),
	counter("lost_total", "Batches that another instance has applied first.", func(s applier.PartitionStatus) uint64 { return s.Lost }),
	counter("retries_total", "SQL transactions tried again because the database had trouble.", func(s applier.PartitionStatus) uint64 { return s.Retries }),
}

func needsSomebody(s applier.PartitionStatus, _ time.Time) float64 {
	return gauges.OneIf(s.NeedsSomebody())
}

var state = describe("state", "1 for the state that the partition is in.", "state")

// Describe implements prometheus.Collector.
func (c *Collector) Describe(to chan<- *prometheus.Desc) {
	for _, m := range catalogue {
		to <- m.desc
	}
	to <- state
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(to chan<- prometheus.Metric) {
	now := c.now()
	for _, v := range c.views {
		for _, s := range v.Status() {
			partition := s.Partition.String()
			for _, m := range catalogue {
				to <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(s, now), v.Name(), partition)
			}
			to <- prometheus.MustNewConstMetric(state, prometheus.GaugeValue, 1, v.Name(), partition, s.State.String())
		}
	}
}
