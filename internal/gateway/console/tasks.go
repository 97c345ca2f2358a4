package console

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/reaction"
	"github.com/waltz-log/waltz/internal/shell"
	"github.com/waltz-log/waltz/internal/viewdb"
	"github.com/waltz-log/waltz/waltz"
)

// task is what a reaction of a service has set aside.
type task struct {
	Service   string          `json:"service"`
	Version   int             `json:"version"`
	Reaction  string          `json:"reaction"`
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`    // of the transaction that has caused it
	Cause     string          `json:"cause"` // "" if this database does not know it
	Attempts  int             `json:"attempts"`
	FailedAt  time.Time       `json:"failed_at,omitzero"`
	Retry     string          `json:"retry"` // the commands
	RetryAll  string          `json:"retry_all"`
	Discard   string          `json:"discard"`
}

// addTasks adds the tasks of a view that may be a service's.
func (s *survey) addTasks(ctx context.Context, db viewdb.DB, v *view) error {
	return reaction.List(ctx, db.Pool, db.Dialect, v.Name, func(t reaction.Listed) bool {
		if v.SetAside = true; len(s.Tasks) == lettersMax {
			s.Advice = append(s.Advice, advice{Level: note, Text: "Only the first tasks of " + v.Name + " are shown. To list all:", Command: "waltz reaction list " + v.dbFlag})
			return false
		}
		lane := fmt.Sprintf("%s %s --service %s --reaction %s", v.dbFlag, s.logFlags, shell.Quote(t.Service), shell.Quote(t.Reaction))
		one := fmt.Sprintf("%s --partition %d --id %d", lane, t.Partition, t.ID)
		s.Tasks = append(s.Tasks, task{
			Service: v.Name, Version: v.Version, Reaction: t.Reaction, Partition: t.Partition, ID: t.ID,
			Cause: shortened(t.Failure.Error), Attempts: t.Failure.Attempts, FailedAt: t.Failure.At,
			Retry: "waltz reaction retry " + one, RetryAll: "waltz reaction retry " + lane + " --all", Discard: "waltz reaction discard " + one,
		})
		return true
	})
}
