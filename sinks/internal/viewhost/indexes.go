package viewhost

import (
	"context"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// RestoreIndexes creates those indexes of the version again that somebody has dropped. A failure is only logged,
// because most statements work without their index. The next start tries again.
func (h Host) RestoreIndexes(ctx context.Context) {
	if h.External {
		return
	}

	dropped, err := h.droppedIndexes(ctx)
	if err == nil && len(dropped) > 0 { // most starts need no lock
		err = h.registry.Locked(ctx, h.restoreIndexes)
	}
	if err != nil && ctx.Err() == nil {
		h.registry.Log.Warn("missing indexes could not be created: run waltz sink rebuild as the owner of the tables", "sink", h.Sink.Name, "error", err)
	}
}

// restoreIndexes looks at the indexes again, because another process may have held the lock of the registry.
func (h Host) restoreIndexes(ctx context.Context) error {
	dropped, err := h.droppedIndexes(ctx)
	if err != nil {
		return err
	}
	return h.filler(registry.Version{Sink: h.Sink.Name}).RestoreIndexes(ctx, dropped)
}

// droppedIndexes returns the indexes that the version should have by now, and lacks.
func (h Host) droppedIndexes(ctx context.Context) (dropped []*ivm.Index, _ error) {
	v, err := h.registry.Find(ctx, h.Sink.Name, h.Sink.Version)
	if err != nil {
		return nil, err
	}
	h.Partitions = len(v.Start)

	// The successor of a captured version drops those of its indexes that are in the way.
	superseded, err := h.superseded(ctx, sqltable.Standard(h.registry.DB))
	if err != nil || superseded {
		return nil, err
	}

	// Until its promotion, a rebuild leaves out the indexes of the tables.
	if !v.ShownAt.IsZero() {
		dropped, err = h.DroppedIndexes(ctx, h.registry.Catalog())
		if err != nil {
			return nil, err
		}
	}

	// If the database keeps other views than those of the file, their fill creates the indexes.
	if v.Stamp != upkeep.Stamp(h.ViewPlan()) {
		return dropped, nil
	}
	ofViews, err := h.filler(v).DroppedIndexes(ctx)
	return append(dropped, ofViews...), err
}
