package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/atomicfile"
	"github.com/waltz-log/waltz/internal/base/gauges"
)

// verification is the result of the last backup verify. The zero value means that there was none.
// It is in --verification-file, through which backup verify hands it to backup run, which Prometheus scrapes.
type verification struct {
	Destination string    `json:"destination"`
	EndedAt     time.Time `json:"ended_at"`
	Failed      bool      `json:"failed"`
}

// save replaces a file with the result, so that a reader never sees half of it.
func (v verification) save(file string) error {
	next, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".*")
	if err == nil {
		err = atomicfile.Replace(next, file, func(to io.Writer) error { return json.NewEncoder(to).Encode(v) })
	}
	if err != nil {
		return fmt.Errorf("record the verification: %w", err)
	}
	return nil
}

// lastVerification reads the result for a backup. If the file can't be read, or is about another
// backup, this one counts as never verified, which raises an alert. So does a time in the future,
// which would hide that the next verification is overdue.
func lastVerification(file string, store backup.Store) verification {
	var v verification
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &v) != nil || v.Destination != store.String() || time.Until(v.EndedAt) > backup.ClockSlack {
		return verification{}
	}
	return v
}

// verificationMetrics exports the result in a file.
func verificationMetrics(file string, store backup.Store) prometheus.Collector {
	ended := prometheus.NewDesc("waltz_backup_verification_timestamp_seconds", "When the last verification of the backup ended. 0 if there was none.", nil, nil)
	failed := prometheus.NewDesc("waltz_backup_verification_failed", "1 if the last verification found damage, or could not read the backup.", nil, nil)
	return prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		v := lastVerification(file, store)
		to <- prometheus.MustNewConstMetric(ended, prometheus.GaugeValue, float64(max(0, v.EndedAt.Unix())))
		to <- prometheus.MustNewConstMetric(failed, prometheus.GaugeValue, gauges.OneIf(v.Failed))
	})
}
