package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/pglog"
)

// checkDatabaseLog returns an error if the log's PostgreSQL does not answer in time, or if it has no log
// although the service has tables. A new log would fit no table, and would be in the way of a restore.
func checkDatabaseLog(ctx context.Context, o service.Options, all []service.Event, timeout time.Duration) error {
	if !postgres.IsURL(o.Log) {
		return nil
	}
	if err := findLog(ctx, o, timeout); !lacksLog(err) {
		return err
	}
	o.Logger = slog.New(slog.DiscardHandler)
	plan, _ := planOnEmptyLog(ctx, o, all) // the command meets the same error, and reports it
	if plan == nil || plan.OK() || plan.ServingVersion == 0 {
		return nil
	}
	if err := findLog(ctx, o, timeout); !lacksLog(err) { // another instance may just have created both
		return err
	}
	return fmt.Errorf("the tables of service %s belong to a log that is not in %s, so no log was created: "+
		"check WALTZ_LOG and its log-schema, or bring the log there with waltz restore; to begin without data, use an empty database", o.Name, safeurl.Show(o.Log))
}

// findLog returns an error if there is no log or no answer. It leaves other errors to waltz.Dial.
func findLog(ctx context.Context, o service.Options, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	db, err := logdb.Open(ctx, o.Log, logdb.Options{Logger: o.Logger})
	switch {
	case err == nil:
		db.Close()
	case lacksLog(err), ctx.Err() != nil:
		return err
	}
	return nil
}

func lacksLog(err error) bool {
	_, is := errors.AsType[*pglog.NoLogError](err)
	return is
}
