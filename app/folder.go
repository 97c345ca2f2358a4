package app

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/parallel"
)

// folderLog is the log in a folder, from the moment at which this process opens the folder. A standby does that only
// when another instance ends. folderLog is a prometheus.Collector.
type folderLog struct {
	log     atomic.Pointer[embedded.Waltz]
	changed chan struct{}
}

func newFolderLog() *folderLog { return &folderLog{changed: make(chan struct{}, 1)} }

// opened implements embedded.Options.Opened.
func (f *folderLog) opened(w *embedded.Waltz) {
	f.log.Store(w)
	parallel.Wake(f.changed)
}

// awaitFailure returns the error with which the log fails, or nil when ctx ends.
func (f *folderLog) awaitFailure(ctx context.Context) error {
	var w *embedded.Waltz
	var ended <-chan struct{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.changed:
			w = f.log.Load()
			ended = w.Done()
		case <-ended:
			if err := w.Err(); !errors.Is(err, embedded.ErrClosed) {
				return err
			}
			ended = nil
		}
	}
}

// Describe describes nothing, because the metrics depend on the log.
func (f *folderLog) Describe(chan<- *prometheus.Desc) {}

// Collect sends the metrics of the log, while this process has the log open.
func (f *folderLog) Collect(metrics chan<- prometheus.Metric) {
	if w := f.log.Load(); w != nil && w.Err() == nil {
		for _, c := range w.Collectors() {
			c.Collect(metrics)
		}
	}
}
