package survey

import (
	"context"
	"sync"

	"github.com/waltz-log/waltz/internal/servicestate/copies"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// Fences finds the records of a service's fence. The idempotency keys in the tables are an index of the records, so
// it searches only the part of the log that the tables lack. All methods may be called concurrently.
type Fences struct {
	survey     *Survey
	log        *waltz.Client
	partitions []knownFence
}

type knownFence struct {
	mu      sync.Mutex
	history *fence.History
	through waltz.ID // history has all records up to this transaction
	loaded  bool     // the tables were asked
}

// Fences returns the fences of a service. It reads nothing yet.
func (s *Survey) Fences(service string, log *waltz.Client) *Fences {
	f := &Fences{survey: s, log: log, partitions: make([]knownFence, log.Partitions())}
	for i := range f.partitions {
		f.partitions[i].history = &fence.History{Service: service}
		f.partitions[i].through = waltz.None
	}
	return f
}

// Observe returns the terms under which a transaction was committed, or nil if [Fences.Through] must be
// called first. A caller that observes every transaction of a partition in order never gets nil.
func (f *Fences) Observe(c *waltz.Committed) *fence.Terms {
	known := &f.partitions[c.Partition]
	known.mu.Lock()
	defer known.mu.Unlock()
	if known.through < c.ID-1 {
		return nil
	}
	if known.through < c.ID {
		known.history = known.history.With(c)
		known.through = c.ID
	}
	return known.history.At(c.ID)
}

// Through returns the records that the tables have, and at least those up to a transaction.
func (f *Fences) Through(ctx context.Context, p waltz.Partition, id waltz.ID) (*fence.History, error) {
	known := &f.partitions[p]
	known.mu.Lock()
	defer known.mu.Unlock()
	if err := f.load(ctx, p, known); err != nil {
		return nil, err
	}
	if id <= known.through {
		return known.history, nil
	}
	end, err := f.log.HighWaterMark(ctx, p)
	if err != nil {
		return nil, err
	}
	history, err := known.history.Scan(ctx, f.log, p, known.through, end, func(waltz.ID) {})
	if err != nil {
		return nil, err
	}
	known.history = history
	known.through = max(known.through, end)
	return history, nil
}

func (f *Fences) load(ctx context.Context, p waltz.Partition, known *knownFence) error {
	if known.loaded {
		return nil
	}
	for _, v := range []*Version{f.survey.Own, f.survey.Serving} {
		if v == nil || v.Marks[p] <= known.through {
			continue
		}
		history, err := known.history.Load(ctx, v.State(), copies.In(v.State(), known.history.Service, f.log), p)
		if err != nil && f.ahead(ctx, v, p) {
			continue
		}
		if err != nil {
			return err
		}
		known.history = history
		known.through = v.Marks[p]
	}
	known.loaded = true
	return nil
}

// ahead reports whether the log has lost transactions that a version has. Its keys are then no index of the log.
func (f *Fences) ahead(ctx context.Context, v *Version, p waltz.Partition) bool {
	end, err := f.log.HighWaterMark(ctx, p)
	return err == nil && end < v.Marks[p]
}
