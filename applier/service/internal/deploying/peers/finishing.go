package peers

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// finishing is a log that lets a write of the catalog finish when the instance stops.
//
// An instance that has missed the answer publishes the same digests again. If their window was compared and removed
// in between, they then count twice, and the later transactions of that window are never compared.
type finishing struct{ contract.Log }

// ReplaceDeclarations waits up to metadataWait for the answer after ctx was canceled. It does not extend a deadline.
func (l finishing) ReplaceDeclarations(ctx context.Context, document []byte, version int64) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}

	writing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(metadataWait, cancel) })()
	if deadline, limited := ctx.Deadline(); limited {
		var release context.CancelFunc
		writing, release = context.WithDeadline(writing, deadline)
		defer release()
	}
	return l.Log.ReplaceDeclarations(writing, document, version)
}
