package takeover

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Horizon returns the last record of a partition's horizon that is known, or nil. It returns the
// same pointer until a later one is known.
func (f *Fences) Horizon(p waltz.Partition) *horizon.Record { return f.partitions[p].horizon.Load() }

// Moved has a token after a record of a horizon has become known. It is for one receiver.
func (f *Fences) Moved() <-chan struct{} { return f.moved }

func (f *Fences) observeHorizon(p *partition, c *waltz.Committed) error {
	service := p.history.Load().Service
	if !horizon.Is(service, c.Header, c.Key) {
		return nil
	}
	r, err := horizon.Parse(service, c)
	f.adopt(p, r)
	return err
}

// loadHorizon reads the last record from a snapshot. Only a fence with the feature admits records.
func (f *Fences) loadHorizon(ctx context.Context, state viewstate.Store, p waltz.Partition, h *fence.History) error {
	if !slices.ContainsFunc(h.Entries, func(e fence.Entry) bool { return e.Has(horizon.Feature) }) {
		return nil
	}
	reader := horizon.Reader{Service: h.Service, View: state, Log: f.log(state)}
	r, err := reader.Newer(ctx, p, f.Horizon(p))
	f.adopt(&f.partitions[p], r)
	return err
}

// adopt takes a record if it is a later one. It may be nil.
func (f *Fences) adopt(p *partition, r *horizon.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.horizon.Load(); r == nil || known != nil && known.Number >= r.Number {
		return
	}
	p.horizon.Store(r)
	parallel.Wake(f.moved)
}
