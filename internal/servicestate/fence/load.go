package fence

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Fetcher reads transactions by their IDs, as a *waltz.Client does.
type Fetcher interface {
	Fetch(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error)
}

// Load returns the history with all further records of a partition that a view of the service has.
func (h *History) Load(ctx context.Context, view viewstate.Store, log Fetcher, p waltz.Partition) (*History, error) {
	var ids []waltz.ID
	last := waltz.None
	if len(h.Entries) > 0 {
		last = h.Entries[len(h.Entries)-1].ID
	}
	for {
		key := h.key(len(h.Entries) + len(ids) + 1)
		id, err := view.Key(ctx, viewstate.Service(h.Service), p, key)
		if err != nil {
			return nil, err
		}
		if id <= last { // there is none, or the key was used before its turn
			break
		}
		ids = append(ids, id)
		last = id
	}
	if len(ids) == 0 {
		return h, nil
	}
	records, err := log.Fetch(ctx, p, ids)
	if err != nil {
		return nil, fmt.Errorf("read the fence of partition %d: %w", p, err)
	}
	for i := range records {
		h = h.With(&records[i])
	}
	return h, nil
}

// Scan returns the history with the records that a partition has after one transaction, up to
// another. It reads the log, and calls reached with its position.
func (h *History) Scan(ctx context.Context, log *waltz.Client, p waltz.Partition, after, last waltz.ID, reached func(waltz.ID)) (*History, error) {
	if after >= last {
		return h, nil
	}
	feed, err := log.Subscribe(ctx, waltz.SubscribeOptions{Partition: p, From: after + 1, Headers: []waltz.Header{Header}})
	if err != nil {
		return nil, err
	}
	defer func() { _ = feed.Close() }() // it can't fail
	for {
		b, err := feed.Next(ctx, 0)
		if err != nil {
			return nil, fmt.Errorf("search partition %d for the fence: %w", p, err)
		}
		for i := range b.Transactions {
			h = h.With(&b.Transactions[i])
		}
		reached(b.HighWaterMark)
		if b.HighWaterMark >= last {
			return h, nil
		}
	}
}
