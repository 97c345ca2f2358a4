package captured

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/waltz"
)

// pingEvery is well below the shortest limit that a target can have for an idle transaction.
const pingEvery = 200 * time.Millisecond

// working is called regularly during a large commit. It keeps the SQL transaction alive while the batch skips
// the rows of other sinks, and reports the progress.
func (b *batch) working(ctx context.Context, progress string) error {
	if time.Since(b.pinged) < pingEvery {
		return nil
	}
	b.pinged = time.Now()
	b.progress("applying a large transaction: " + progress)
	return b.tx.Conn().Exec(ctx, "SELECT 1")
}

// showApplying shows the progress of a batch, or its end for "". It also logs it, because in SQLite the
// reporter waits for the batch.
func (m *Monitor) showApplying(log *slog.Logger, progress string) {
	m.mu.Lock()
	due := m.applying != "" && progress != "" && time.Since(m.applyingLogged) >= progressEvery
	if due || m.applying == "" {
		m.applyingLogged = time.Now()
	}
	m.applying = progress
	m.mu.Unlock()
	if due {
		log.Info(progress)
	}
}

// arriving describes a commit whose parts are being appended, or returns "". end is the end of the log at the
// last call, and is updated. The runner reports the errors of the log and the target.
func (r *Runner) arriving(ctx context.Context, end *waltz.ID) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	last, err := r.Log.HighWaterMark(ctx, capture.Partition)
	if err != nil || last <= *end {
		return ""
	}
	*end = last
	for part, err := range r.Log.Read(ctx, capture.Partition, last, last) {
		if err != nil || part.Header != r.Capture.Header(capture.KindPart) {
			break
		}
		if st, err := r.store.readIfAny(ctx); err == nil && st.shown() != nil && st.shown().Record < last {
			bytes := int64(last-st.shown().Record) * int64(len(part.Data))
			return fmt.Sprintf("a large transaction is being captured: up to %.1f MB so far", float64(bytes)/1e6)
		}
	}
	return ""
}
