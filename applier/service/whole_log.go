package service

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/waltz"
)

// checkWholeLog refuses a log that discards. A service must be able to rebuild its tables, its
// idempotency keys and its open tasks from transaction 0.
func checkWholeLog(ctx context.Context, log *waltz.Client) error {
	r, err := log.Retention(ctx)
	if err != nil || !r.Discard {
		return err
	}
	return errors.New("the log has a retention and no archive, so it deletes transactions that a rebuild of the tables needs: " +
		"give it an archive or the retention none, which is possible until something is trimmed, or use another log")
}
