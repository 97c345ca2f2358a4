package sinks

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/waltz"
)

// inheritDiscards discards the dead letters of the file's version that were discarded in the version that readers see. A
// discard is not in the log, so a new version would otherwise be incomplete again. It returns the last one of each partition.
func (p promoter) inheritDiscards(ctx context.Context) (last map[waltz.Partition]waltz.ID, err error) {
	shown, next, err := compared(ctx, p.registry, p.rules)
	if err != nil || shown == nil || next == nil || shown.Version == next.Version || shown.LogID != next.LogID {
		return nil, err
	}
	if !slices.ContainsFunc(next.Partitions, func(own Partition) bool { return own.Dead > 0 }) {
		return nil, nil
	}
	letters, err := sqldb.OpenLetters(ctx, p.db.address)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, letters.Close()) }()
	rows, err := letters.Rows(ctx, p.rules.Name)
	if err != nil {
		return nil, err
	}
	last = map[waltz.Partition]waltz.ID{}
	for _, to := range rows {
		from := slices.IndexFunc(rows, func(r driver.Row) bool { return r.Version == shown.Version && r.Partition == to.Partition })
		if to.Version != next.Version || to.Open == 0 || from < 0 {
			continue
		}
		id, err := copyDiscards(ctx, letters, rows[from].Ref, to.Ref)
		if err != nil {
			return nil, err
		}
		if id != waltz.None {
			last[to.Partition] = id
		}
	}
	return last, nil
}

// copyDiscards repeats the discards of one version's partition in another version. It returns the last one that had an effect, or None.
func copyDiscards(ctx context.Context, letters driver.Letters, from, to driver.Ref) (waltz.ID, error) {
	last := waltz.None
	for q := (driver.LetterQuery{Limit: 1000, Discarded: true}); ; {
		page, err := letters.List(ctx, from, q)
		if err != nil || len(page) == 0 {
			return last, err
		}
		for _, l := range page {
			q.From = l.ID + 1
			if l.State != driver.LetterDiscarded {
				continue
			}
			found, err := letters.Discard(ctx, to, l.ID, l.Reason, l.ChangedBy)
			if err != nil {
				return last, err
			}
			if found {
				last = l.ID
			}
		}
	}
}

// inheritDiscards also applies the transactions that have waited behind the discarded ones.
func (b *builder) inheritDiscards(ctx context.Context) error {
	if b.diverged {
		return nil
	}
	return b.sink.db.withRegistry(func(r *registry.Registry) error {
		discarded, err := promoter{spec: b.sink, registry: r}.inheritDiscards(ctx)
		if err != nil {
			return err
		}
		for p, id := range discarded {
			if _, err := b.view.Retry(ctx, p, id, id); err != nil {
				return err
			}
		}
		return nil
	})
}
