package applier

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/waltz"
)

// learnKind asks the log for the name of a kind without a handler. It reports whether the name shows that the view
// may skip the kind, and remembers that.
func (a *Applier[Tx, S]) learnKind(ctx context.Context, h waltz.Header) bool {
	name := concern.KindName(ctx, a.log, h)
	own := a.kinds.Release.Strict && concern.IsOwnName(name) // the records of old captures lack their marker
	if !own && !a.kinds.Release.IgnoredPrefixes.Match(name) {
		return false
	}
	a.ignoredByName.Store(h, true)
	return true
}

// learnKindRarely is learnKind for an instance that may have no feed, as one that stands by. After a name
// without an ignored prefix, it doesn't ask for a second.
func (a *Applier[Tx, S]) learnKindRarely(h waltz.Header) bool {
	missed := a.nameMissed.Load()
	if len(a.kinds.Release.IgnoredPrefixes) == 0 || missed != nil && time.Since(*missed) < time.Second {
		return false
	}
	if a.learnKind(context.Background(), h) { // the lookup has a timeout of its own
		return true
	}
	a.nameMissed.Store(new(time.Now()))
	return false
}

// askedMax limits the kinds that a filteredFeed adds to its subscription, because some programs use headers as plain numbers.
const askedMax = 50

// filteredFeed spares a view with edition 2 the data of the kinds that it ignores. The locks of a transaction come only
// with its data. So at the first transaction of a kind that the view must judge by its locks, the feed subscribes again.
type filteredFeed struct {
	driver.Feed
	log     Log
	o       waltz.SubscribeOptions // for the next subscription
	asked   int
	ignores func(context.Context, waltz.Header) bool
}

// Next implements [driver.Feed]. ctx must last as long as the feed.
func (f *filteredFeed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	for {
		b, err := f.Feed.Next(ctx, most)
		if err != nil || f.o.Headers == nil {
			return b, err
		}
		if !f.widen(ctx, &b) {
			f.o.From = b.HighWaterMark + 1
			f.o.Stamp = b.Stamp
			return b, nil
		}

		wider, err := f.log.Subscribe(ctx, f.o)
		if err != nil {
			return waltz.Batch{}, err
		}
		_ = f.Feed.Close() // it was only read
		f.Feed = wider
	}
}

// widen changes the subscription if a batch lacks something that the view needs, and reports that.
func (f *filteredFeed) widen(ctx context.Context, b *waltz.Batch) bool {
	unknown := slices.IndexFunc(b.Transactions, func(c waltz.Committed) bool { return c.Skipped && !f.ignores(ctx, c.Header) })
	switch {
	case b.Omitted == 0 && unknown < 0:
		return false
	case b.Omitted > 0, f.asked == askedMax: // an older server omits transactions despite OmitNone
		f.o.Headers = nil
	default:
		f.o.Headers = append(slices.Clip(f.o.Headers), b.Transactions[unknown].Header)
		f.asked++
	}
	return true
}
