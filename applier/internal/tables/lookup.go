package tables

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Answer implements [lookup.Database] for PostgreSQL and MySQL. See [sqltable.Batch.Send] for send.
func (t *Tables) Answer(ctx context.Context, r driver.Ref, q *lookup.Request, send func([]*sqltable.Query) error) (lookup.Result, error) {
	result := lookup.Result{Found: map[string]waltz.ID{}}
	result.Done = waltz.None
	var state string
	read := func() error {
		if err := sqltable.Each(ctx, &q.Rows, t.stateQuery(ctx), WithRow(r), []any{&state}, nil); err != nil {
			return err
		}
		return t.findKeys(ctx, r, q, result.Found)
	}
	err := read()
	if err == nil {
		err = q.Rows.Send(send)
	}
	if err == nil {
		err = read()
	}
	if err != nil {
		return result, err
	}
	if state == "" {
		return result, lostRow(r)
	}
	_, err = fmt.Sscan(state, &result.Mark, &result.Stamp, &result.Open, &result.Epoch, &result.Applied, &result.Digest)
	return result, err
}

func (t *Tables) stateQuery(ctx context.Context) string {
	letters := "0"
	if digest.Wanted(ctx) {
		letters = "CASE WHEN open_letters = 0 THEN 0 ELSE (" + DigestUpTo + "m.high_water_mark) END"
	}
	return t.Dialect.Placeholders("SELECT concat_ws(' ', high_water_mark, greatest(stamp, 0), open_letters, epoch, applied, " + letters + ") FROM waltz_high_water_marks m WHERE " + IsRow)
}

var keyColumns = []sqltable.Column{
	{Name: "number", Type: schema.Type{Kind: schema.Int64}},
	{Name: "business_key", Type: schema.Type{Kind: schema.Bytes}},
	{Name: "transaction_id", Type: schema.Type{Kind: schema.Int64}},
}

func (t *Tables) findKeys(ctx context.Context, r driver.Ref, q *lookup.Request, found map[string]waltz.ID) error {
	wanted := make([][]schema.Value, len(q.Keys))
	for i, key := range q.Keys {
		wanted[i] = []schema.Value{{Int: r.Number}, {Text: key}}
	}
	keys := sqltable.Table{Dialect: t.Dialect, Name: viewstate.KeysTable, Columns: keyColumns, Keys: 2}
	return keys.Load(ctx, &q.Rows, wanted, func(cells []schema.Value) error {
		found[cells[1].Text] = waltz.ID(cells[2].Int)
		return nil
	})
}
