package mysql

import (
	"context"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

var _ lookup.Database = (*database)(nil)

// LookUp implements lookup.Database. One statement sees one state, so it needs no SQL transaction.
func (d *database) LookUp(ctx context.Context, r driver.Ref, q *lookup.Request) (lookup.Result, error) {
	return d.Answer(ctx, r, q, func(all []*sqltable.Query) error {
		c, err := connect(ctx, d.readers.lookups)
		if err != nil {
			return err
		}
		defer c.release(ctx)
		return c.cause(sqltable.SendUnion(c.contextFor(ctx), sqltable.Standard(c.Conn), all))
	})
}
