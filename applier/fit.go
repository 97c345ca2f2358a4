package applier

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/history"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Fits checks that a partition of a view can continue with a log, as [Open] and [Applier.Run] do. It
// needs only the view's row, and changes nothing. So it can judge a copy of a database against a
// restored log. behind is the number of transactions that the partition lacks.
//
// The error is [ErrOtherLog], [ErrDiverged], [ErrImplicitCommit], [ErrInconsistent],
// [waltz.ErrTrimmed], or one of the log.
func Fits(ctx context.Context, log Log, row driver.Row) (behind int64, _ error) {
	rows := []driver.Row{row}
	from, restored, err := ancestorOf(ctx, log, rows)
	switch {
	case err != nil:
	case restored:
		err = compareRestored(ctx, log, rows, from)
	case int(row.Partition) >= log.Partitions():
		err = otherLogError(row.Name, row.Partition, row.LogID, log.LogID())
	default:
		err = checkRow(row, log.LogID())
	}
	if err != nil {
		return 0, err
	}
	end, err := compareEnd(ctx, log, row)
	if err == nil && row.Stamp == 0 && row.HighWaterMark < end { // nothing was read so far
		err = checkNext(ctx, log, row)
	}
	if err != nil {
		return 0, err
	}
	return int64(end - row.HighWaterMark), nil
}

// checkRow returns an error if nothing may be applied to a view, because it belongs to another log or
// is damaged.
func checkRow(row driver.Row, logID string) error {
	switch {
	case row.Code == viewstate.CodeDropped: // it has lost its log's ID, too
		return damagedError(row)
	case row.LogID != logID:
		return otherLogError(row.Name, row.Partition, row.LogID, logID)
	case row.Damaged:
		return damagedError(row)
	}
	return nil
}

// compareEnd checks that the log has the last transaction of a row. It returns the log's high-water mark.
func compareEnd(ctx context.Context, log Log, row driver.Row) (waltz.ID, error) {
	end, err := log.HighWaterMark(ctx, row.Partition)
	if err != nil {
		return end, fmt.Errorf("view %s: %w", row.Name, err)
	}
	if row.HighWaterMark > end {
		return end, aheadError(row.Name, row.Partition, row.HighWaterMark, end)
	}
	return end, compareStamp(ctx, log, row)
}

// compareStamp returns an [ErrDiverged] if the log has another transaction at the mark of a row.
func compareStamp(ctx context.Context, log Log, row driver.Row) error {
	if row.HighWaterMark == waltz.None || row.Stamp == 0 {
		return nil
	}
	stamp, err := log.Stamp(ctx, row.Partition, row.HighWaterMark)
	if errors.Is(err, waltz.ErrTrimmed) { // the log still knows the stamp just below its first transaction
		return checkNext(ctx, log, row)
	}
	if err != nil {
		return feedError(row, err)
	}
	if stamp != 0 && stamp != row.Stamp {
		return divergedError(row.Name, row.Partition, row.HighWaterMark, waltz.ErrDiverged)
	}
	return nil
}

// checkNext returns an error unless a feed can begin after the mark of a row. A hole there is no error
// if the view may cross it, and neither is one at the end of the log.
func checkNext(ctx context.Context, log Log, row driver.Row) error {
	if end, err := log.HighWaterMark(ctx, row.Partition); err != nil || end == row.HighWaterMark {
		return err
	}
	feed, err := log.Subscribe(ctx, waltz.SubscribeOptions{Partition: row.Partition, From: row.HighWaterMark + 1, Stamp: row.Stamp})
	if err == nil {
		_, err = feed.Next(ctx, 1)
		_ = feed.Close() // it has only read
	}
	if err == nil || row.HolesAhead > 0 && errors.Is(err, waltz.ErrTrimmed) {
		return nil
	}
	return feedError(row, err)
}

// feedError explains the error of a feed that a view has needed after the mark of a row.
func feedError(row driver.Row, err error) error {
	switch {
	case history.Refused(err):
		return divergedError(row.Name, row.Partition, row.HighWaterMark, err)
	case errors.Is(err, waltz.ErrTrimmed):
		return trimmedError(row, err)
	}
	return fmt.Errorf("view %s: %w", row.Name, err)
}

func damagedError(row driver.Row) error {
	if row.Code == viewstate.CodeDropped {
		text := fmt.Sprintf("view %s: version %d was removed by waltz view drop, and would apply the whole log to its tables again: %s",
			row.Name, row.Version, viewstate.DroppedRemedy(viewstate.View{Name: row.Name, Version: row.Version}))
		return &worded{text, []error{ErrInconsistent}}
	}
	if inconsistencies[row.Code] != "" {
		return &inconsistentError{row.Ref, row.Code}
	}
	return fmt.Errorf("view %s: partition %d is damaged: %w", row.Name, row.Partition, ErrImplicitCommit)
}

// trimmedError explains a [waltz.ErrTrimmed], whose text names the log's first transaction.
func trimmedError(row driver.Row, err error) error {
	return fmt.Errorf("view %s: partition %d needs transaction %d next, and can't skip it: %w; "+
		"restore its database from a copy that has the discarded transactions, or give a sink a higher version and a later start; "+
		"if an archive has lost them, see waltz view cross --help",
		row.Name, row.Partition, row.HighWaterMark+1, err)
}
