package service

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// droppedWait limits the search for dropped tables, because the database may be unreachable.
const droppedWait = 2 * time.Second

// noteDroppedTables records damage if a table of the service is gone. So the status does not trust a table that
// somebody then loads from a dump. An instance calls it when it has failed, and reports that failure itself.
func (c candidate) noteDroppedTables(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, droppedWait)
	defer cancel()
	db, err := c.openOwnVersion(ctx)
	if err != nil {
		return
	}
	defer db.Close()

	dropped, err := viewstate.On(sqltable.Standard(db), anydb.Of(c.options.Database).Dialect).DroppedTables(ctx, c.name)
	if err != nil || len(dropped) == 0 {
		return
	}
	err = c.editMetadata(ctx, db, func(r *registry.Record) { r.Damaged = time.Now().UTC() })
	if err != nil {
		c.logger.Warn("the loss of a table can't be recorded: after its repair, run verify", "tables", dropped, "error", err)
	}
}
