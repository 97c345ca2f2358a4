package service

import (
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// storeAlarms stores the alarms that the parts of the instance raise, until ctx ends.
func (t *tables) storeAlarms(ctx context.Context) {
	job := retry.Job{Name: "store an alarm about wrong rows", Logger: t.env.logger.Logger, Pauses: retry.Backoff{Min: time.Second, Max: time.Minute}}
	defer job.Reset()

	for {
		select {
		case <-ctx.Done():
			return
		case alarm := <-t.env.logger.Alarms():
			for err := t.storeAlarm(ctx, alarm); err != nil && job.Wait(ctx, err) == nil; {
				err = t.storeAlarm(ctx, alarm)
			}
			job.Reset()
		}
	}
}

func (t *tables) storeAlarm(ctx context.Context, alarm warnings.Alarm) error {
	ctx, release := grace.Context(ctx) // an instance that stops may be the only witness
	defer release()

	facts := viewstate.KindFacts{viewstate.Alarm(alarm.Subject): alarm.Text}
	return withDB(t.database, func(db *sql.DB) error {
		_, err := db.ExecContext(ctx, viewstate.AddKindFacts(t.Dialect, viewstate.Service(t.env.name), facts))
		return err
	})
}
