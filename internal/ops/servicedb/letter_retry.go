package servicedb

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// LetterRetry asks the running appliers to apply a range of dead letters again, in some partitions of views.
type LetterRetry struct {
	Letters     *Letters
	Rows        []driver.Row
	First, Last waltz.ID

	Result RetryResult // updated by Ask and Wait
}

// RetryResult counts the dead letters of a retry.
type RetryResult struct {
	Asked   int  `json:"asked"`
	Waited  bool `json:"waited"`
	Applied int  `json:"applied"`
	Failed  int  `json:"failed"`
	Waiting int  `json:"waiting"`
}

// Ask stores the request, with the name of the operator.
func (t *LetterRetry) Ask(ctx context.Context, by string) error {
	for _, r := range t.Rows {
		if r.Open == 0 {
			continue
		}
		n, err := t.Letters.Ask(ctx, r.Ref, t.First, t.Last, by)
		if err != nil {
			return fmt.Errorf("view %s: ask for a retry in partition %d: %w", r.Name, r.Partition, err)
		}
		t.Result.Asked += n
	}
	return nil
}

func (t *LetterRetry) countOutcomes(ctx context.Context) error {
	t.Result.Failed, t.Result.Waiting = 0, 0
	for _, r := range t.Rows {
		err := EachLetter(ctx, t.Letters, r.Ref, applier.LetterQuery{From: t.First}, func(l applier.Letter) bool {
			switch {
			case l.ID > t.Last:
				return false
			case l.State == applier.LetterRetry:
				t.Result.Waiting++
			case l.State == applier.LetterDead:
				t.Result.Failed++
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	t.Result.Applied = max(0, t.Result.Asked-t.Result.Failed-t.Result.Waiting)
	return nil
}

// Wait returns when no letter is waiting any more, or after the longest time.
func (t *LetterRetry) Wait(ctx context.Context, most time.Duration) error {
	const pollEvery = 100 * time.Millisecond
	t.Result.Waited = true
	waiting, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	for {
		if err := t.countOutcomes(ctx); err != nil || t.Result.Waiting == 0 {
			return err
		}
		if retry.Sleep(waiting, pollEvery) != nil {
			return ctx.Err()
		}
	}
}
