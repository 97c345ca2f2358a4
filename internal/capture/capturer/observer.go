package capturer

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

const observeTimeMax = 30 * time.Second

// observer looks at the slot when no session can, because that may be waiting for the log or the source. It
// opens a connection for each look.
//
// If the source refuses that, the observer ends all other connections. A shutdown waits until the stream is
// closed or all of it is confirmed, and a smart shutdown also waits for idle connections.
type observer struct {
	source *pgsource.Source
	board  *board

	mu    sync.Mutex
	open  context.Context // ends with the capturer, or when the source refuses a connection
	close context.CancelCauseFunc
}

// whileOpen calls do with a context that also ends when the source shuts down.
func (o *observer) whileOpen(ctx context.Context, do func(context.Context) error) error {
	o.mu.Lock()
	open := o.open
	o.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(open, func() { cancel(context.Cause(open)) })
	defer stop()
	err := do(ctx)
	return cmp.Or(context.Cause(ctx), err)
}

// run keeps the board's figures of the slot up to date, until ctx ends. They matter most while the log is down.
func (o *observer) run(ctx context.Context) {
	for retry.Sleep(ctx, o.board.poll) == nil {
		if !o.board.stale() {
			continue
		}
		err := o.ask(ctx, func(ctx context.Context, conn *pgsource.Conn) error {
			slot, err := conn.Slot(ctx)
			if err == nil && !slot.Foreign {
				o.board.holds(slot)
			}
			return err
		})
		if pgsource.Closing(err) {
			o.mu.Lock()
			o.close(err)
			o.open, o.close = context.WithCancelCause(ctx)
			o.mu.Unlock()
		}
	}
}

// decoding reports whether a process of the source is known to be busy with the slot.
func (o *observer) decoding(ctx context.Context, pid uint32) (busy bool) {
	err := o.ask(ctx, func(ctx context.Context, conn *pgsource.Conn) (err error) {
		busy, err = conn.Decoding(ctx, pid)
		return err
	})
	return busy && err == nil
}

func (o *observer) ask(ctx context.Context, do func(context.Context, *pgsource.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, observeTimeMax)
	defer cancel()
	return o.source.With(ctx, func(conn *pgsource.Conn) error { return do(ctx, conn) })
}
