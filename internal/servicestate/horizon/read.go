package horizon

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Reader finds the records of a service by the keys that a view of it has.
type Reader struct {
	Service string
	View    viewstate.Store
	Log     fence.Fetcher
}

// numberMax is above the number of every record.
const numberMax = 1<<32 - 1

// Last returns the last record of a partition, or nil.
func (r Reader) Last(ctx context.Context, p waltz.Partition) (*Record, error) {
	return r.Newer(ctx, p, nil)
}

// Newer returns the last record of a partition if it follows a known one, and otherwise nil.
func (r Reader) Newer(ctx context.Context, p waltz.Partition, known *Record) (*Record, error) {
	if known == nil {
		return r.last(ctx, p, 0, numberMax)
	}
	return r.last(ctx, p, known.Number+1, numberMax)
}

// UpTo returns the last record of a partition that has at most some number. It returns nil if the
// view has none. A view keeps the record by which it has last deleted keys, and all later ones.
func (r Reader) UpTo(ctx context.Context, p waltz.Partition, number int64) (*Record, error) {
	return r.last(ctx, p, 0, number)
}

func (r Reader) last(ctx context.Context, p waltz.Partition, from, to int64) (*Record, error) {
	if to < from {
		return nil, nil
	}
	id, err := r.View.LastKey(ctx, viewstate.Service(r.Service), p, Key(r.Service, from), Key(r.Service, to))
	if err != nil || id == waltz.None {
		return nil, err
	}
	all, err := r.Log.Fetch(ctx, p, []waltz.ID{id})
	if err != nil {
		return nil, fmt.Errorf("read the horizon of partition %d: %w", p, fence.WithRemedy(err, r.Service))
	}
	return Parse(r.Service, &all[0])
}

// Indexed returns the transactions with the records that a view has in a partition, by their numbers.
func Indexed(ctx context.Context, view viewstate.Store, service string, p waltz.Partition) (map[int64]waltz.ID, error) {
	all := map[int64]waltz.ID{}
	keys := viewstate.KeyRange{From: Key(service, 0), To: Key(service, numberMax)}
	err := view.KeysIn(ctx, viewstate.Service(service), p, keys, func(key string, id waltz.ID) {
		if n, err := strconv.ParseInt(strings.TrimPrefix(key, RecordPrefix+service+":"), 16, 64); err == nil {
			all[n] = id
		}
	})
	return all, err
}

// EndsIn returns as much of the record's Ends as a log has. A restore may have cut below them.
func (r *Record) EndsIn(ctx context.Context, log *waltz.Client) ([]waltz.ID, error) {
	if r.Log == log.LogID() || len(r.Ends) == 0 {
		return r.Ends, nil
	}
	ancestors, err := log.Ancestors(ctx)
	if err != nil {
		return nil, err
	}
	first := slices.IndexFunc(ancestors, func(a waltz.Ancestor) bool { return a.LogID == r.Log })
	if first < 0 {
		return nil, fmt.Errorf("idempotency keys have expired in the log %s, and the log %s does not say where it was cut from that one: "+
			"upgrade its servers", r.Log, log.LogID())
	}
	ends := slices.Clone(r.Ends)
	for _, a := range ancestors[first:] {
		for p := range min(len(ends), len(a.Cuts)) {
			ends[p] = min(ends[p], a.Cuts[p])
		}
	}
	return ends, nil
}

// Intact returns the last intact record of a partition, from a given one backwards. A record is
// intact if the log has all outcomes that it counts. from may be nil, and so may the result.
func (r Reader) Intact(ctx context.Context, log *waltz.Client, p waltz.Partition, from *Record) (*Record, error) {
	for from != nil {
		ends, err := from.EndsIn(ctx, log)
		if err != nil || slices.Equal(ends, from.Ends) {
			return from, err
		}
		if from, err = r.UpTo(ctx, p, from.Number-1); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// LastIntact returns the last intact record of a partition, or nil.
func (r Reader) LastIntact(ctx context.Context, log *waltz.Client, p waltz.Partition) (*Record, error) {
	last, err := r.Last(ctx, p)
	if err != nil {
		return nil, err
	}
	return r.Intact(ctx, log, p, last)
}
