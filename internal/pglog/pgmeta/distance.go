package pgmeta

import (
	"slices"
	"sync/atomic"
	"time"
)

// A distance is the shortest of many polls, because load delays only some of them.
const (
	samplesMin = 8
	samplesMax = 64
)

// distance measures the round trip to the database by the polls of the leases, so it costs no statement.
type distance struct {
	samples  []time.Duration // only the polling goroutine uses them
	shortest atomic.Int64
}

func (d *distance) add(took time.Duration) {
	d.samples = append(d.samples, took)
	d.samples = d.samples[max(len(d.samples)-samplesMax, 0):]
	if len(d.samples) >= samplesMin {
		d.shortest.Store(int64(slices.Min(d.samples)))
	}
}

// RoundTrip returns the time in which the database has answered lately, or 0 if that is not known yet.
func (s *Store) RoundTrip() time.Duration { return time.Duration(s.leases.distance.shortest.Load()) }
