// Package copies reads old transactions of a service from its database, so that a start needs no archive.
// Package applier/service/internal/applying/archived keeps the copies.
//
// A copy only answers what a transaction contains. The view's idempotency keys and dead letters say which
// transactions matter. So a copy that a failover has lost, or that is newer than a restored dump, misleads nobody.
// A copy is used only below the local start, and only for its own log, or for a restored log that has the transaction.
package copies

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Copy is a transaction as it is stored.
type Copy struct {
	Log    string       `json:"log"`
	ID     waltz.ID     `json:"id"`
	Stamp  waltz.Stamp  `json:"stamp"` // 0: an operator has replaced a lost record
	Header waltz.Header `json:"header"`
	Time   time.Time    `json:"time"`
	Key    string       `json:"key,omitempty"`
	Data   []byte       `json:"data,omitempty"`
	Locks  []uint64     `json:"locks,omitempty"`

	Row string `json:"-"` // its ID in the table
}

// Of returns the copy of a transaction.
func Of(logID string, c *waltz.Committed) Copy {
	return Copy{Log: logID, ID: c.ID, Stamp: c.Stamp, Header: c.Header, Time: c.Time, Key: c.Key, Data: c.Data, Locks: c.LockHashes()}
}

// String returns the content of the copy's row.
func (c Copy) String() string {
	text, _ := json.Marshal(c) // its types can't fail
	return string(text)
}

// Parse returns those rows of [viewstate.Store.Copies] that are valid for a log, one for each transaction.
func Parse(ctx context.Context, log *waltz.Client, p waltz.Partition, rows map[string]string) (_ map[waltz.ID]Copy, err error) {
	valid := map[waltz.ID]Copy{}
	var ancestors []waltz.Ancestor
	for _, row := range slices.Sorted(maps.Keys(rows)) { // all instances choose the same one of two rows
		c := Copy{Row: row}
		if json.Unmarshal([]byte(rows[row]), &c) != nil {
			continue
		}
		if c.Log != log.LogID() && ancestors == nil {
			if ancestors, err = log.Ancestors(ctx); err != nil {
				return nil, err
			}
		}
		inherited := func(a waltz.Ancestor) bool { return a.LogID == c.Log && c.ID <= a.Cuts[p] }
		if c.Log == log.LogID() || slices.ContainsFunc(ancestors, inherited) {
			valid[c.ID] = c
		}
	}
	return valid, nil
}

// Reader reads transactions from the log, or their copies if the storage nodes no longer have them.
type Reader struct {
	Log *waltz.Client
	// Rows is [viewstate.Store.Copies] for the service.
	Rows func(context.Context, waltz.Partition) (map[string]string, error)
	// Rest reads the transactions without a copy.
	Rest fence.Fetcher
}

// In returns a reader of the copies behind a connection.
func In(view viewstate.Store, service string, log *waltz.Client) Reader {
	rows := func(ctx context.Context, p waltz.Partition) (map[string]string, error) {
		return view.Copies(ctx, service, p)
	}
	return Reader{Log: log, Rows: rows, Rest: log}
}

// Read returns the transactions with some IDs, which must ascend.
func (r Reader) Read(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]Copy, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	bounds, err := r.Log.Bounds(ctx, p)
	if err != nil {
		return nil, err
	}
	found := map[waltz.ID]Copy{}
	if ids[0] < bounds.LocalStart {
		rows, err := r.Rows(ctx, p)
		if err != nil {
			return nil, err
		}
		if found, err = Parse(ctx, r.Log, p, rows); err != nil {
			return nil, err
		}
	}
	copied := func(id waltz.ID) bool { return id < bounds.LocalStart && found[id].Row != "" }
	rest, err := r.Rest.Fetch(ctx, p, slices.DeleteFunc(slices.Clone(ids), copied))
	if err != nil {
		return nil, err
	}
	for i := range rest {
		found[rest[i].ID] = Of(r.Log.LogID(), &rest[i])
	}
	return xslices.Map(ids, func(id waltz.ID) Copy { return found[id] }), nil
}

// Fetch is like [waltz.Client.Fetch], but the transactions lack their locks.
func (r Reader) Fetch(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error) {
	all, err := r.Read(ctx, p, ids)
	return xslices.Map(all, func(c Copy) waltz.Committed {
		return waltz.Committed{Partition: p, ID: c.ID, Stamp: c.Stamp, Header: c.Header, Time: c.Time, Key: c.Key, Data: c.Data, DataLen: len(c.Data)}
	}), err
}
