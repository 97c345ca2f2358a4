package remember

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// view is an applier, without the types of its handles.
type view interface {
	Name() string
	Version() int
	Partitions() []waltz.Partition
	Status() []applier.PartitionStatus
	Understands(c *waltz.Committed) bool
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Letters(ctx context.Context, p waltz.Partition, q applier.LetterQuery) ([]applier.Letter, error)
}

// tables implements memory.Tables and [lookup.Gatherer].
type tables struct {
	view
	log  applier.Log
	host values.Host
}

type reader = func(context.Context, sqltable.Conn, txcontext.State) error

// Status hides that the view checks kinds, so the log sends the memory only the data that changes values.
func (t *tables) Status() []applier.PartitionStatus {
	all := t.view.Status()
	for i := range all {
		all[i].ChecksKinds = false
	}
	return all
}

// Understands is true for a view without values, whose memory depends on no handler.
func (t *tables) Understands(c *waltz.Committed) bool {
	return len(t.host.Tables) == 0 || t.view.Understands(c)
}

func (t *tables) Snapshot(ctx context.Context, p waltz.Partition, key string, read reader) error {
	return t.host.Snapshot(connlimit.Urgent(ctx), p, key, read)
}

func (t *tables) identity() viewstate.View {
	return viewstate.View{Name: t.Name(), Version: t.Version()}
}

func (t *tables) Gather(ctx context.Context, p waltz.Partition, keys []string, read reader) (found map[string]waltz.ID, err error) {
	if t.host.LookUp != nil {
		q := &lookup.Request{Keys: keys}
		if err := read(ctx, &q.Rows, txcontext.State{}); err != nil {
			return nil, err
		}
		result, err := t.host.LookUp(ctx, p, q)
		if err != nil {
			return nil, err
		}
		return result.Found, read(ctx, &q.Rows, result.State)
	}

	err = t.Snapshot(ctx, p, "", func(ctx context.Context, c sqltable.Conn, at txcontext.State) error {
		if found, err = viewstate.On(c, t.host.Dialect).FindKeysIn(ctx, t.identity(), p, keys); err != nil {
			return err
		}
		return read(ctx, c, at)
	})
	return found, err
}

var errSteppedBack = errors.New("the database has lost commits")

// EachKey calls each with the keys of all transactions that were committed before the call.
func (t *tables) EachKey(ctx context.Context, p waltz.Partition, each func(key string)) error {
	end, err := t.log.HighWaterMark(ctx, p)
	if err != nil || end == waltz.None {
		return err
	}
	if err := t.WaitFor(ctx, p, end); err != nil {
		return err
	}

	return viewstate.EachKey(ctx, t.identity(), p, each, func(read func(context.Context, viewstate.Store) error) error {
		return t.Snapshot(ctx, p, "", func(ctx context.Context, c sqltable.Conn, at txcontext.State) error {
			if at.Mark < end {
				return errSteppedBack
			}
			return read(ctx, viewstate.On(c, t.host.Dialect))
		})
	})
}

func (t *tables) EstimateKeys(ctx context.Context, p waltz.Partition) (keys int64, err error) {
	err = t.Snapshot(ctx, p, "", func(ctx context.Context, c sqltable.Conn, at txcontext.State) error {
		keys, err = viewstate.On(c, t.host.Dialect).EstimateKeys(ctx, at.Mark)
		return err
	})
	return keys, err
}
