package capturer

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

const observeTimeMax = 30 * time.Second

// observer looks at the slot when no session can, because that may be waiting for the log or the source. It
// opens a connection for each look.
type observer struct {
	source *pgsource.Source
	board  *board
}

// run keeps the board's figures of the slot up to date, until ctx ends. They matter most while the log is down.
func (o *observer) run(ctx context.Context) {
	for retry.Sleep(ctx, o.board.poll) == nil {
		if !o.board.stale() {
			continue
		}
		o.ask(ctx, func(ctx context.Context, conn *pgsource.Conn) error {
			slot, err := conn.Slot(ctx)
			if err == nil && !slot.Foreign {
				o.board.holds(slot)
			}
			return err
		})
	}
}

// decoding reports whether a process of the source is known to be busy with the slot.
func (o *observer) decoding(ctx context.Context, pid uint32) (busy bool) {
	o.ask(ctx, func(ctx context.Context, conn *pgsource.Conn) (err error) {
		busy, err = conn.Decoding(ctx, pid)
		return err
	})
	return busy
}

func (o *observer) ask(ctx context.Context, do func(context.Context, *pgsource.Conn) error) {
	ctx, cancel := context.WithTimeout(ctx, observeTimeMax)
	defer cancel()
	_ = o.source.With(ctx, func(conn *pgsource.Conn) error { return do(ctx, conn) }) // sessions report a source that does not answer
}
