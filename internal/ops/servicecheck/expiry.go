package servicecheck

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// expiry knows which keys of a partition the service may have deleted. It must cover all that package
// applier/service/internal/deciding/expiry deletes, and may cover more.
type expiry struct {
	last   *horizon.Record // nil: no key expires
	oldest waltz.ID        // the record that began the oldest generation that has not expired; 0 if none has
}

// update reads the horizon. Call it in the snapshot of the keys, because a running service moves it.
func (e *expiry) update(ctx context.Context, r horizon.Reader, p waltz.Partition) error {
	last, err := r.Newer(ctx, p, e.last)
	if err != nil || last == nil {
		return err
	}
	e.last = last
	if last.First == 0 {
		return nil
	}
	oldest, err := r.UpTo(ctx, p, last.First)
	if oldest != nil {
		e.oldest = oldest.ID
	}
	return err
}

// covers reports whether the key of a transaction may have expired.
func (e *expiry) covers(u use) bool {
	if e.last == nil {
		return false
	}
	if reaction.IsOutcome(u.key) { // it expires with its cause, which may be in another partition
		return u.id < e.last.ID
	}
	prefixes := append(reaction.BulkPrefixes(), horizon.RecordPrefix, horizon.RequestPrefix, e.last.Service+" ", "caller:")
	return u.id < e.oldest && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(u.key, prefix) })
}
