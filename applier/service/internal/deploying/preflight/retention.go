package preflight

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// checkWholeLog refuses a log that discards. A service must be able to rebuild its tables, its
// idempotency keys and its open tasks from transaction 0.
func checkWholeLog(ctx context.Context, log *waltz.Client) error {
	r, err := log.Retention(ctx)
	if err != nil || !r.Discard {
		return err
	}
	return errLogDiscards
}

var errLogDiscards = errors.New("the log has a retention and no archive, so it deletes transactions that a rebuild of the tables needs: " +
	"give it an archive or the retention none, which is possible until something is trimmed, or use another log")

// wholeLogWait is how long Open waits for the retention. The owner of partition 0 tells it, and an
// instance must be able to start while that is away.
const wholeLogWait = 5 * time.Second

// checkWholeLogSoon is like checkWholeLog, but gives up if the log does not answer in time.
func checkWholeLogSoon(ctx context.Context, log *waltz.Client) (checked bool, _ error) {
	limited, cancel := context.WithTimeout(ctx, wholeLogWait)
	defer cancel()
	err := checkWholeLog(limited, log)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return false, nil
	}
	return true, err
}

// AwaitRetention returns an error if the log discards. It waits for a log that has not answered Open in time.
func (c *Start) AwaitRetention(ctx context.Context) error {
	if c.whole {
		return nil
	}

	err := checkWholeLog(ctx, c.Log)
	if errors.Is(err, errLogDiscards) {
		return &model.Stop{Text: err.Error()}
	}
	return err
}

func checkRetention(ctx context.Context, c *openInstance) error { return c.AwaitRetention(ctx) }
