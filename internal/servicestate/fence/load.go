package fence

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Fetcher reads transactions by their IDs, as a *waltz.Client does.
type Fetcher interface {
	Fetch(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error)
}

// WithRemedy adds the remedy to an error, if it says that a record of a service's fence or horizon is lost.
func WithRemedy(err error, service string) error {
	if !errors.Is(err, waltz.ErrTrimmed) {
		return err
	}
	return fmt.Errorf("%w; the database has no copy of it: run waltz service fence %s --replace-lost N, "+
		"where N is the Options.Fence of the release that served last", err, service)
}

// Further returns the transactions with the further records of a partition that a view of the service has.
func (h *History) Further(ctx context.Context, view viewstate.Store, p waltz.Partition) ([]waltz.ID, error) {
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
			return ids, nil
		}
		ids = append(ids, id)
		last = id
	}
}

// Load returns the history with all further records of a partition that a view of the service has.
func (h *History) Load(ctx context.Context, view viewstate.Store, log Fetcher, p waltz.Partition) (*History, error) {
	ids, err := h.Further(ctx, view, p)
	if err != nil || len(ids) == 0 {
		return h, err
	}
	records, err := log.Fetch(ctx, p, ids)
	if err != nil {
		return nil, fmt.Errorf("read the fence of partition %d: %w", p, WithRemedy(err, h.Service))
	}
	for i := range records {
		h = h.With(&records[i])
	}
	return h, nil
}

// Scan returns the history with the records that a partition has after one transaction, up to
// another. It reads the log, and calls reached with its position.
func (h *History) Scan(ctx context.Context, log *waltz.Client, p waltz.Partition, after, last waltz.ID, reached func(waltz.ID)) (*History, error) {
	o := waltz.SubscribeOptions{Partition: p, From: after + 1, Headers: []waltz.Header{Header}}
	for b, err := range logscan.Batches(ctx, log, o, last, 0) {
		if err != nil {
			return nil, fmt.Errorf("search partition %d for the fence: %w", p, err)
		}
		for i := range b.Transactions {
			h = h.With(&b.Transactions[i])
		}
		reached(b.HighWaterMark)
	}
	return h, nil
}
