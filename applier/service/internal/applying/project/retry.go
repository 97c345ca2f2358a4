package project

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// refetchMax limits the wait for the log, because the batch's SQL transaction is open meanwhile.
const refetchMax = 10 * time.Second

// Recheck returns the step that judges a retried dead letter by its locks, which only the log has. So a retry
// applies a transaction only if a rebuild would.
func (d *Decoder) Recheck(log fence.Fetcher) Step {
	return func(ctx context.Context, _ model.View, batch []*model.Transaction) error {
		for _, t := range batch {
			if t.Kind != nil && t.Kind.Write != nil && t.Locks() == nil {
				d.recheck(ctx, log, t)
			}
		}
		return nil
	}
}

func (d *Decoder) recheck(ctx context.Context, log fence.Fetcher, t *model.Transaction) {
	ctx, cancel := context.WithTimeout(ctx, refetchMax)
	defer cancel()

	found, err := log.Fetch(ctx, t.Committed.Partition, []waltz.ID{t.Committed.ID})
	if errors.Is(err, waltz.ErrTrimmed) {
		d.Logger.Warn("a dead letter is retried without a check of its locks, because the log has lost it", "error", err)
		return
	}
	if err != nil { // the letter stays, and the partition continues
		const reason = "its locks can't be read from the log: retry it later"
		t.Failed = &failure{fmt.Errorf("%s: %s", reason, err.Error()), applier.CodeHandler, reason}
		return
	}

	original, err := d.Understand(found[0])
	t.Original = &found[0]
	t.Own = original.Own
	t.Failed = original.Failed
	if err != nil {
		t.Failed = &failure{errors.New(err.Error()), applier.CodeHandler, "the instance does not understand it"}
	}
}
