package host

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/base/gauges"
	"github.com/waltz-log/waltz/storage"
)

// Metric describes one metric of a storage.
type Metric struct {
	Name  string
	Help  string
	Type  prometheus.ValueType
	value func(*sample) float64
}

// sample is what the metrics are taken from.
type sample struct {
	storage.Stats
	disk    storage.Disk
	servers int
}

// Metrics returns all metrics that the collectors of this package export.
func Metrics() []Metric {
	const counter, gauge = prometheus.CounterValue, prometheus.GaugeValue
	return []Metric{
		{"waltz_storage_journal_groups_total", "Groups written to the journal.", counter, func(s *sample) float64 { return float64(s.Journal.Groups) }},
		{"waltz_storage_journal_datasyncs_total", "Groups synced. Each takes one fdatasync, for any number of partitions and servers.", counter, func(s *sample) float64 { return float64(s.Journal.Datasyncs) }},
		{"waltz_storage_journal_datasync_seconds_total", "Time spent writing and syncing groups of the journal.", counter, func(s *sample) float64 { return s.Journal.SyncTime.Seconds() }},
		{"waltz_storage_journal_datasync_max_seconds", "The longest time that writing and syncing one group has taken.", gauge, func(s *sample) float64 { return s.Journal.SyncTimeMax.Seconds() }},
		{"waltz_storage_journal_written_bytes_total", "Bytes written to the journal, with padding.", counter, func(s *sample) float64 { return float64(s.Journal.Bytes) }},
		{"waltz_storage_journal_files", "Journal files that the next start has to replay.", gauge, func(s *sample) float64 { return float64(s.Journal.Files) }},
		{"waltz_storage_journal_files_zeroed_total", "Journal files that were filled with zeros.", counter, func(s *sample) float64 { return float64(s.Journal.FilesZeroed) }},
		{"waltz_storage_journal_files_recycled_total", "Journal files that were used again.", counter, func(s *sample) float64 { return float64(s.Journal.FilesRecycled) }},
		{"waltz_storage_journal_file_waits_total", "How often appends waited for a prepared journal file.", counter, func(s *sample) float64 { return float64(s.Journal.WaitsForFile) }},
		{"waltz_storage_journal_state_bytes", "Size of the state of all replicas, with which each journal file begins. It grows with the number of replicas, and by 16 bytes for each session that a partition has had.", gauge, func(s *sample) float64 { return float64(s.Journal.StateBytes) }},
		{"waltz_storage_journal_cached", "1 if the journal is written through the page cache, because the file system takes no direct writes. Appends take longer then.", gauge, func(s *sample) float64 { return gauges.OneIf(s.Journal.Cached) }},
		{"waltz_storage_servers", "Servers that are connected to append. It is 0 for a storage that runs in its server's process.", gauge, func(s *sample) float64 { return float64(s.servers) }},
		{"waltz_storage_appends_total", "Frames written to the journal, with those copied from other replicas.", counter, func(s *sample) float64 { return float64(s.Appends) }},
		{"waltz_storage_append_waits_total", "Messages of servers that had to wait for room in the queue. If it keeps growing, the servers send more than the disk can write.", counter, func(s *sample) float64 { return float64(s.Waits) }},
		{"waltz_storage_checkpoints_total", "Checkpoints: segments were synced, and journal files freed.", counter, func(s *sample) float64 { return float64(s.Checkpoints) }},
		{"waltz_storage_queue_bytes", "Bytes that wait for the journal.", gauge, func(s *sample) float64 { return float64(s.QueueBytes) }},
		{"waltz_storage_backlog_bytes", "Bytes of memory that wait for the segments.", gauge, func(s *sample) float64 { return float64(s.BacklogBytes) }},
		{"waltz_storage_replicas", "Number of replicas.", gauge, func(s *sample) float64 { return float64(s.Replicas) }},
		{"waltz_storage_damaged_replicas", "Replicas with damage. The server of a partition repairs what other replicas still have. If the number stays above 0, waltz cluster status says what to do.", gauge, func(s *sample) float64 { return float64(s.Damaged) }},
		{"waltz_storage_scrubbed_bytes_total", "Bytes that the background scrub has read.", counter, func(s *sample) float64 { return float64(s.ScrubbedBytes) }},
		{"waltz_storage_scrub_passes_total", "Complete passes of the background scrub.", counter, func(s *sample) float64 { return float64(s.ScrubPasses) }},
		{"waltz_storage_scrub_damaged_ranges_total", "Damaged ranges that the background scrub has found. If it is not 0, check the disk.", counter, func(s *sample) float64 { return float64(s.ScrubDamage) }},
		{"waltz_storage_scrub_last_pass_timestamp_seconds", "When the last pass of the background scrub ended, in seconds since 1970. 0 if there was none.", gauge, lastPass},
		{"waltz_storage_scrub_progress_ratio", "How much of the current pass is done. 0 if none is running.", gauge, progress},
		{"waltz_storage_disk_size_bytes", "Size of the disk. 0 if the file system does not tell.", gauge, func(s *sample) float64 { return float64(s.disk.SizeBytes) }},
		{"waltz_storage_disk_free_bytes", "Free space on the disk, with the reserve.", gauge, func(s *sample) float64 { return float64(s.disk.FreeBytes) }},
		{"waltz_storage_disk_reserve_bytes", "Appends are refused when no more than this is free, so that the log can still be read and moved.", gauge, func(s *sample) float64 { return float64(s.disk.ReserveBytes) }},
		{"waltz_storage_disk_low", "1 if the log has nine tenths of the space that it can get, or more. Enlarge the disk.", gauge, func(s *sample) float64 { return gauges.OneIf(s.disk.Low) }},
		{"waltz_storage_log_bytes", "Size of the segments of all replicas.", gauge, func(s *sample) float64 { return float64(s.disk.LogBytes) }},
		{"waltz_storage_trimmed_transactions", "Transactions below the local starts of all replicas. With a retention, it grows with the log.", gauge, func(s *sample) float64 { return float64(s.Trimmed) }},
		{"waltz_storage_full", "1 while the disk is full, or only its reserve is left, and appends are refused.", gauge, func(s *sample) float64 { return gauges.OneIf(s.Full) }},
	}
}

func lastPass(s *sample) float64 {
	if s.Scrub.LastEnded.IsZero() {
		return 0
	}
	return float64(s.Scrub.LastEnded.UnixMicro()) / 1e6
}

func progress(s *sample) float64 {
	if !s.Scrub.Running {
		return 0
	}
	return min(1, float64(s.Scrub.Bytes)/float64(max(s.Scrub.Total, 1)))
}

// Collector returns a Prometheus collector for a storage that has no host, since it runs in
// the process of its server. It does its work only when it is scraped.
func Collector(s *storage.Storage) prometheus.Collector {
	return newCollector(func() *sample { return &sample{Stats: s.Stats(), disk: s.Disk()} })
}

// Collector returns a Prometheus collector for the storage. It exports nothing while the
// storage belongs to no cluster. It does its work only when it is scraped.
func (h *Host) Collector() prometheus.Collector {
	return newCollector(func() *sample {
		st := h.Storage()
		if st == nil {
			return nil
		}
		return &sample{Stats: st.Stats(), disk: st.Disk(), servers: int(h.servers.Load())}
	})
}

type collector struct {
	take    func() *sample // returns nil if there is nothing to export yet
	metrics []Metric
	descs   []*prometheus.Desc
}

func newCollector(take func() *sample) *collector {
	c := &collector{take: take, metrics: Metrics()}
	for _, m := range c.metrics {
		c.descs = append(c.descs, prometheus.NewDesc(m.Name, m.Help, nil, nil))
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	s := c.take()
	if s == nil {
		return
	}
	for i, m := range c.metrics {
		to <- prometheus.MustNewConstMetric(c.descs[i], m.Type, m.value(s))
	}
}
