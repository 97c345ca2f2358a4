package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/applier/internal/servicestats"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/base/gauges"
)

// Service is the part of a service that [ForServices] reads. *service.Service implements it, with service.Code for C.
type Service[C code] interface {
	View
	Stats() servicestats.Instance[C]
}

type code interface {
	comparable
	String() string
}

// ForServices returns a collector for services: for their decisions, their reactions, their memory, and their tables as [New] has
// them. Register it once, in the place of that one.
func ForServices[S Service[C], C code](all ...S) prometheus.Collector {
	c := &services[C]{views: New()}
	for _, s := range all {
		c.all = append(c.all, s)
		c.views.views = append(c.views.views, s)
	}
	return c
}

type services[C code] struct {
	all   []Service[C]
	views *Collector
}

func ofService(name, help string, more ...string) *prometheus.Desc {
	return prometheus.NewDesc("waltz_service_"+name, help, append([]string{"service"}, more...), nil)
}

var (
	decisions = ofService("decisions_total", "Requests for a decision, by how they have ended.", "code")
	durations = ofService("decision_seconds", "Time from a request for a decision to its end.")
	retries   = ofService("retries_total", "Executions that were repeated, because another transaction has come between.")
	losses    = ofService("log_losses_total", "Times that the log has lost transactions which this instance had seen. It should be 0.")
	forwarded = ofService("forwarded_total", "Requests of this instance that the owner of their partition has committed.")
	refused   = ofService("refused_total", "Decisions and reads that were refused because of overload.")
	abandoned = ofService("abandoned_total", "Decisions and reads whose callers left or whose time ran out, after at least 100 ms.")
	lost      = ofService("lost_total", "Abandoned decisions and reads that the load has cost their answers.")
	requests  = ofService("requests_total", "Decisions and reads that the protection against overload covers.")
	rested    = ofService("chained_total", "Transactions that were decided on top of others in flight.")
)

// series is a metric whose value is read from the statistics of one part of a service.
type series[Stats any] struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(Stats) float64
}

// ofMemory are the metrics that are summed over the partitions.
var ofMemory = []series[memory.Stats]{
	{ofService("memory_bytes", "Memory for rows, entities and the filter of idempotency keys."), prometheus.GaugeValue, func(s memory.Stats) float64 { return float64(s.Bytes + s.KeyBytes) }},
	{ofService("loads_total", "Rows and entities that were read from the tables."), prometheus.CounterValue, func(s memory.Stats) float64 { return float64(s.Read) }},
	{ofService("memory_misses_total", "Executions and reads that have needed something from the tables."), prometheus.CounterValue, func(s memory.Stats) float64 { return float64(s.Misses) }},
	{ofService("key_lookups_total", "Idempotency keys that were looked up in the tables."), prometheus.CounterValue, func(s memory.Stats) float64 { return float64(s.KeyLookups) }},
	{ofService("load_batches_total", "Snapshots in which rows, entities and keys were read for the memory."), prometheus.CounterValue, func(s memory.Stats) float64 { return float64(s.Queries) }},
	{ofService("wrong_values_total", "Values in memory that differed from the tables. It must be 0."), prometheus.CounterValue, func(s memory.Stats) float64 { return float64(s.Wrong) }},
	{ofService("missing_locks_total", "Changes whose transaction did not take the lock."), prometheus.CounterValue, func(s memory.Stats) float64 { return float64(s.Unlocked) }},
}

// ofReactions are the metrics that each reaction has.
var ofReactions = []series[servicestats.Reaction]{
	{ofService("reaction_outcomes_total", "Tasks that this instance has brought to an outcome.", "reaction"), prometheus.CounterValue, func(s servicestats.Reaction) float64 { return float64(s.Outcomes) }},
	{ofService("reaction_failures_total", "Attempts that have failed.", "reaction"), prometheus.CounterValue, func(s servicestats.Reaction) float64 { return float64(s.Failures) }},
	{ofService("reactions_running", "Attempts that are running.", "reaction"), prometheus.GaugeValue, func(s servicestats.Reaction) float64 { return float64(s.Running) }},
	{ofService("reactions_set_aside", "Tasks that keep failing, and wait for an operator: see waltz reaction list.", "reaction"), prometheus.GaugeValue, func(s servicestats.Reaction) float64 { return float64(s.SetAside) }},
	{ofService("reaction_late_seconds", "Time since the oldest open task became due.", "reaction"), prometheus.GaugeValue, func(s servicestats.Reaction) float64 { return s.Late.Seconds() }},
	{ofService("reaction_hung_calls", "Calls that have not returned, although their context has ended.", "reaction"), prometheus.GaugeValue, func(s servicestats.Reaction) float64 { return float64(s.Hung) }},
	{ofService("reaction_held", "1 if this instance does not run the reaction, because it is held or fenced.", "reaction"), prometheus.GaugeValue, func(s servicestats.Reaction) float64 { return gauges.OneIf(s.Held) }},
	{ofService("reaction_awaits_release", "1 if the log was restored or has lost transactions, and the reaction waits for waltz resume.", "reaction"), prometheus.GaugeValue, func(s servicestats.Reaction) float64 { return gauges.OneIf(s.AwaitsRelease) }},
}

// Describe implements prometheus.Collector.
func (c *services[C]) Describe(to chan<- *prometheus.Desc) {
	c.views.Describe(to)
	for _, d := range []*prometheus.Desc{decisions, durations, retries, rested, forwarded, losses, refused, abandoned, lost, requests} {
		to <- d
	}
	for _, m := range ofMemory {
		to <- m.desc
	}
	for _, m := range ofReactions {
		to <- m.desc
	}
	for _, m := range ofReports {
		to <- m.desc
	}
}

// Collect implements prometheus.Collector.
func (c *services[C]) Collect(to chan<- prometheus.Metric) {
	c.views.Collect(to)
	for _, s := range c.all {
		stats, count, buckets := s.Stats(), uint64(0), map[float64]uint64{}
		for code, n := range stats.Decisions {
			count += n
			to <- prometheus.MustNewConstMetric(decisions, prometheus.CounterValue, float64(n), s.Name(), code.String())
		}
		for limit, n := range stats.Within {
			buckets[limit.Seconds()] = n
		}
		to <- prometheus.MustNewConstHistogram(durations, count, stats.Took.Seconds(), buckets, s.Name())
		to <- prometheus.MustNewConstMetric(retries, prometheus.CounterValue, float64(stats.Retries), s.Name())
		to <- prometheus.MustNewConstMetric(rested, prometheus.CounterValue, float64(stats.Rested), s.Name())
		to <- prometheus.MustNewConstMetric(forwarded, prometheus.CounterValue, float64(stats.Forwarded), s.Name())
		to <- prometheus.MustNewConstMetric(losses, prometheus.CounterValue, float64(stats.Losses), s.Name())
		to <- prometheus.MustNewConstMetric(refused, prometheus.CounterValue, float64(stats.Refused), s.Name())
		to <- prometheus.MustNewConstMetric(abandoned, prometheus.CounterValue, float64(stats.Abandoned), s.Name())
		to <- prometheus.MustNewConstMetric(lost, prometheus.CounterValue, float64(stats.Lost), s.Name())
		to <- prometheus.MustNewConstMetric(requests, prometheus.CounterValue, float64(stats.Requests), s.Name())
		for _, r := range stats.Reactions {
			for _, m := range ofReactions {
				to <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(r), s.Name(), r.Name)
			}
		}
		for _, r := range stats.Reports {
			for _, m := range ofReports {
				to <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(r), s.Name(), r.Name)
			}
		}
		for _, m := range ofMemory {
			var sum float64
			for _, p := range stats.Memory {
				sum += m.value(p)
			}
			to <- prometheus.MustNewConstMetric(m.desc, m.kind, sum, s.Name())
		}
	}
}
