package captured

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/waltz"
)

// gate is the log as the applier of a version sees it. Its feeds stand still before a manifest with which
// the version can't continue, and at the limit of a hold.
type gate struct {
	Log
	parser parser
	// obstacle says why the version can't continue with a manifest, or returns "".
	obstacle func(*capture.Manifest) string
	// endsBatch reports whether a manifest must be committed before the records after it are applied.
	endsBatch func(*capture.Manifest) bool
	// applied waits until the target has a transaction.
	applied func(context.Context, waltz.ID) error

	run atomic.Pointer[gateRun]
}

// gateRun has what the feeds need during one run of the applier.
type gateRun struct {
	hold  holdState
	stops chan stop // has room for one
}

// stop says why a feed stands still. Everything that it has delivered is applied.
type stop struct {
	obstacle string // "" at the limit of a hold
	answer   answer
}

// Subscribe implements applier.Log.
func (g *gate) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	inner, err := g.Log.Subscribe(ctx, o)
	if err != nil {
		return nil, err
	}
	return &feed{Feed: inner, gate: g, run: g.run.Load(), mark: o.From - 1}, nil
}

// partsMax bounds the parts of the commits in one SQL transaction. The applier counts only the bytes of the
// commits themselves, so it would take a whole copy at once.
const partsMax = 64

type feed struct {
	driver.Feed
	gate *gate
	run  *gateRun

	mark  waltz.ID     // everything up to it was delivered
	rest  *waltz.Batch // has arrived, and was not delivered
	parts waltz.ID     // delivered since the last wait
	stop  *stop
}

// Next implements [driver.Feed].
func (f *feed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	for {
		if err := f.wait(ctx); err != nil {
			return waltz.Batch{}, err
		}
		if f.rest == nil {
			b, err := f.Feed.Next(ctx, most)
			if err != nil {
				return b, err
			}
			f.rest = &b
		}
		if b, has := f.deliver(f.admit(f.rest.Transactions)); has {
			return b, nil
		}
	}
}

// wait waits for the applier if it has enough to do. After a stop, it waits until ctx ends.
func (f *feed) wait(ctx context.Context) error {
	if f.stop == nil && f.parts < partsMax {
		return nil
	}
	if err := f.gate.applied(ctx, f.mark); err != nil {
		return err
	}
	f.parts = 0
	if f.stop == nil {
		return nil
	}
	select {
	case f.run.stops <- *f.stop:
	default:
	}
	<-ctx.Done()
	return ctx.Err()
}

// admit returns how many of some transactions can be delivered now.
func (f *feed) admit(all []waltz.Committed) int {
	p := f.gate.parser
	for i, c := range all {
		if c.Skipped || c.Header != p.commit && c.Header != p.manifest {
			continue
		}
		r, err := p.parse(c)
		if err != nil { // the applier reports it
			continue
		}
		f.stop = f.stopBefore(&r)
		if f.stop != nil {
			return i
		}
		if f.run.hold.Active && r.lsn() == f.run.hold.Limit {
			f.stop = &stop{answer: reached}
		}
		if r.manifest == nil && r.commit.FirstPart != waltz.None {
			f.parts += r.id - r.commit.FirstPart
		}
		if r.manifest != nil && f.gate.endsBatch(r.manifest) {
			f.parts = partsMax
		}
		if f.stop != nil || f.parts >= partsMax {
			return i + 1
		}
	}
	return len(all)
}

func (f *feed) stopBefore(r *record) *stop {
	if r.manifest != nil {
		if why := f.gate.obstacle(r.manifest); why != "" {
			return &stop{obstacle: why, answer: missed}
		}
	}
	switch {
	case !f.run.hold.Active || r.lsn() <= f.run.hold.Limit:
		return nil
	case r.commit.Merged:
		return &stop{answer: missed}
	}
	return &stop{answer: reached}
}

// deliver takes the first n transactions off the rest.
func (f *feed) deliver(n int) (b waltz.Batch, has bool) {
	b = *f.rest
	switch {
	case n == len(b.Transactions):
		f.rest = nil
	case n == 0:
		return b, false
	default:
		last := &b.Transactions[n-1]
		b.HighWaterMark = last.ID
		b.Stamp = last.Stamp
		b.Omitted = int(last.ID-f.mark) - n
		b.Transactions = slices.Clip(b.Transactions[:n])
		f.rest.Transactions = f.rest.Transactions[n:]
		f.rest.Omitted -= b.Omitted
	}
	f.mark = b.HighWaterMark
	return b, true
}
