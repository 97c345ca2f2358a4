package reports

import (
	"context"
	"errors"
	"net/http"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/waltz"
)

// probeMax is how long a probe waits for the log.
const probeMax = 2 * time.Second

// liveness tells the silent feeds of one source whether nothing has happened, or whether the log is away
// or the view has stopped following it. They share one probe, which costs the database nothing. Unlike the
// source's freshness, it judges the marks that readers get, and needs no further privilege or connection.
type liveness struct {
	name   string
	client *waltz.Client
	reader *viewread.Reader
	every  time.Duration // the least time between two probes

	probes singleflight.Group // it also guards the rest
	at     time.Time
	last   *problem.Problem
	behind map[waltz.Partition]waltz.ID // the view's marks that were below the log's at the last probe
}

// check returns why the view may be out of date, or nil.
func (l *liveness) check(ctx context.Context) *problem.Problem {
	verdict, _, _ := l.probes.Do("", func() (any, error) {
		if time.Since(l.at) >= l.every {
			l.last = l.probe(context.WithoutCancel(ctx))
			l.at = time.Now()
		}
		return l.last, nil
	})
	return verdict.(*problem.Problem)
}

func (l *liveness) probe(ctx context.Context) *problem.Problem {
	limited, cancel := context.WithTimeout(ctx, probeMax)
	defer cancel()
	view, err := l.reader.Wait(limited) // the watcher's status, which also has the marks of skipped transactions
	if err != nil {
		return nil // the followers report that
	}
	ends := l.client.ReportedHighWaterMarks(limited)
	before := l.behind
	l.behind = map[waltz.Partition]waltz.ID{}
	var stalled *problem.Problem
	for i, mark := range view.Marks[:min(len(view.Marks), l.client.Partitions())] {
		p := waltz.Partition(i)
		end, known := ends[p]
		switch {
		case mark == nil:
		case !known:
			if why := replaced(ctx, l.client); why != nil {
				return why
			}
			return problem.Unavailable("the gateway is cut off from partition %d of the log, so it can't tell whether %s is up to date", p, l.name)
		case *mark < end:
			l.behind[p] = *mark
			if old, was := before[p]; was && old == *mark {
				stalled = behind(view, "%s has stood still at %d:%d, although the log has more: check that it is running", l.name, p, *mark)
			}
		}
	}
	return stalled
}

// replaced returns a problem if another log has taken the address of the client's log, as after a restore.
func replaced(ctx context.Context, client *waltz.Client) *problem.Problem {
	ctx, cancel := context.WithTimeout(ctx, endOfLogWait)
	defer cancel()
	if err := client.Ping(ctx); errors.Is(err, waltz.ErrOtherCluster) {
		return problem.New(http.StatusConflict, "diverged", "another log has replaced the gateway's: restart the gateway: %v", err)
	}
	return nil
}
