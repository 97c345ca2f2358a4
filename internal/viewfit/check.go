package viewfit

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// callsMax limits the partitions that are checked at the same time.
	callsMax = 8
	// confirmedFor is how long a [Watch] does not ask for a stamp again.
	confirmedFor = 30 * time.Second
)

var errNoAnswer = errors.New("the log has not answered")

// Check returns a result for each row. If the client is nil, it finds only what the rows themselves show.
func Check(ctx context.Context, client *waltz.Client, rows []driver.Row) []Result {
	return new(Watch).Check(ctx, client, rows, nil)
}

// Watch checks one view repeatedly, with few calls to the log. The zero value works.
type Watch struct {
	mu        sync.Mutex
	confirmed map[waltz.Partition]confirmation
}

// confirmation says when the log last had the stamp of a partition's mark.
type confirmation struct {
	stamp waltz.Stamp
	at    time.Time
}

// Check is like the function [Check]. ends is nil, or has the recent high-water marks of the log. A
// partition whose end is nil has not answered, and is not asked again.
func (w *Watch) Check(ctx context.Context, client *waltz.Client, rows []driver.Row, ends []*waltz.ID) []Result {
	ancestors := sync.OnceValues(func() ([]waltz.Ancestor, error) { return client.Ancestors(ctx) })
	retention := sync.OnceValues(func() (waltz.Retention, error) { return client.Retention(ctx) })
	results := make([]Result, len(rows))
	var calls errgroup.Group
	calls.SetLimit(callsMax)
	for i, row := range rows {
		var log applier.Log = absentLog{row: row}
		if client != nil {
			log = cachedLog{Log: applier.FromClient(client), watch: w, row: row, ends: ends, ancestors: ancestors}
		}
		calls.Go(func() error {
			behind, err := applier.Fits(ctx, log, row)
			results[i] = Result{Partition: row.Partition, Verdict: Of(err), Behind: behind, Err: err}
			results[i].checkHoles(row, retention)
			return nil
		})
	}
	_ = calls.Wait() // the results have the errors
	return results
}

func (w *Watch) isConfirmed(p waltz.Partition, stamp waltz.Stamp) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.confirmed[p]
	return last.stamp == stamp && time.Since(last.at) < confirmedFor
}

func (w *Watch) confirm(p waltz.Partition, stamp waltz.Stamp) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.confirmed == nil {
		w.confirmed = map[waltz.Partition]confirmation{}
	}
	w.confirmed[p] = confirmation{stamp, time.Now()}
}

// cachedLog answers the questions about one row without a call, where it can.
type cachedLog struct {
	applier.Log
	watch     *Watch
	row       driver.Row
	ends      []*waltz.ID
	ancestors func() ([]waltz.Ancestor, error)
}

func (l cachedLog) Ancestors(context.Context) ([]waltz.Ancestor, error) { return l.ancestors() }

func (l cachedLog) HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	switch {
	case int(p) >= len(l.ends):
	case l.ends[p] == nil:
		return waltz.None, errNoAnswer
	case *l.ends[p] >= l.row.HighWaterMark: // otherwise the end may only be older than the row
		return *l.ends[p], nil
	}
	return l.Log.HighWaterMark(ctx, p)
}

func (l cachedLog) Stamp(ctx context.Context, p waltz.Partition, id waltz.ID) (waltz.Stamp, error) {
	if l.watch.isConfirmed(p, l.row.Stamp) {
		return l.row.Stamp, nil
	}
	stamp, err := l.Log.Stamp(ctx, p, id)
	if err == nil {
		l.watch.confirm(p, stamp)
	}
	return stamp, err
}

// absentLog is the log that a row names. It answers no call.
type absentLog struct{ row driver.Row }

func (l absentLog) LogID() string { return l.row.LogID }

func (l absentLog) Partitions() int { return int(l.row.Partition) + 1 }

func (absentLog) HighWaterMark(context.Context, waltz.Partition) (waltz.ID, error) {
	return waltz.None, errNoAnswer
}

func (absentLog) Stamp(context.Context, waltz.Partition, waltz.ID) (waltz.Stamp, error) {
	return 0, errNoAnswer
}

func (absentLog) Subscribe(context.Context, waltz.SubscribeOptions) (driver.Feed, error) {
	return nil, errNoAnswer
}
