package applier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// Descendant is a [Log] that can tell from which logs it was restored. The log of [FromClient] is one.
//
// A view of one of these logs goes on with the restored log, if that has all its transactions. [Open]
// compares the marks and stamps of all partitions, and then stores the new log's ID in the view. From
// then on, the old log is another log.
type Descendant interface {
	// Ancestors returns the logs from which this one was restored. See [waltz.Client.Ancestors].
	Ancestors(ctx context.Context) ([]waltz.Ancestor, error)
}

// load returns the rows of the view. If they name an ancestor of the log, it moves them to the log.
func (a *engine) load(ctx context.Context) ([]driver.Row, error) {
	for {
		rows, err := a.db.Load(ctx, a.identity, a.log.Partitions(), a.set)
		if err != nil {
			return nil, fmt.Errorf("view %s: load marks: %w", a.o.Name, err)
		}
		from, found, err := ancestorOf(ctx, a.log, rows)
		if err != nil || !found {
			return rows, err
		}
		if err := a.checkSet(rows); err != nil {
			return nil, err
		}
		if err := compareRestored(ctx, a.log, rows, from); err != nil {
			return nil, err
		}
		switch err := a.db.Move(ctx, rows, a.identity.LogID); {
		case err == nil:
			a.logger.Info("view goes on with the restored log", "log", a.identity.LogID, "restored_from", from.LogID)
		case !errors.Is(err, driver.ErrLost): // otherwise another instance has changed a row
			return nil, fmt.Errorf("view %s: store the ID of the restored log: %w", a.o.Name, err)
		}
	}
}

// ancestorOf returns the ancestor of the log that all rows name, if there is one.
func ancestorOf(ctx context.Context, log Log, rows []driver.Row) (_ waltz.Ancestor, found bool, _ error) {
	descendant, can := log.(Descendant)
	if !can || len(rows) == 0 || rows[0].LogID == log.LogID() || slices.ContainsFunc(rows, func(r driver.Row) bool { return r.LogID != rows[0].LogID }) {
		return waltz.Ancestor{}, false, nil
	}
	all, err := descendant.Ancestors(ctx)
	if err != nil {
		return waltz.Ancestor{}, false, fmt.Errorf("view %s was made from log %q, this is log %q: %w", rows[0].Name, rows[0].LogID, log.LogID(), err)
	}
	for _, ancestor := range all {
		if ancestor.LogID == rows[0].LogID && len(ancestor.Cuts) > int(rows[len(rows)-1].Partition) {
			return ancestor, true, nil
		}
	}
	return waltz.Ancestor{}, false, nil
}

// compareRestored returns an error unless the log has the transactions of all rows. It compares the
// marks with the cuts, and not with the log's end, because the log may have grown since.
func compareRestored(ctx context.Context, log Log, rows []driver.Row, from waltz.Ancestor) error {
	for _, row := range rows {
		if row.Damaged {
			return damagedError(row)
		}
		if cut := from.Cuts[row.Partition]; row.HighWaterMark > cut {
			return beyondCutError(row.Name, row, from)
		}
		if err := compareStamp(ctx, log, row); err != nil {
			return err
		}
	}
	return nil
}

// beyondCutError returns an [ErrDiverged] for a view that has more of a log than was restored.
func beyondCutError(view string, row driver.Row, from waltz.Ancestor) error {
	restored := "none of its transactions"
	if cut := from.Cuts[row.Partition]; cut != waltz.None {
		restored = fmt.Sprintf("its transactions up to %d", cut)
	}
	return &worded{fmt.Sprintf("view %s is ahead of the restored log: partition %d is at transaction %d of log %q, but the restore at %s has kept %s: nothing was written; "+
		rebuildRemedy+", or restore its database from an earlier backup",
		view, row.Partition, row.HighWaterMark, from.LogID, from.RestoredAt.UTC().Format(time.RFC3339), restored), []error{ErrDiverged}}
}
