package pgfollow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// surveyEvery is how often a new connection waits until all hosts of an address are asked, unless another primary appears.
const surveyEvery = 30 * time.Second

// survey is the state of the search for the newest history among several hosts.
type survey struct {
	wanted atomic.Bool // also for an address with one host

	mu     sync.Mutex // held during a search, which has its own time limit
	server string     // the primary for which the last search was made
	at     time.Time

	period time.Duration // of the watcher
	probed time.Time     // when the last probe ended; only probes use it
}

// mayChoose reports whether an address may lead to several servers.
func (f *Follower) mayChoose(c *pgconn.Config) bool {
	return f.survey.wanted.Load() || slices.ContainsFunc(c.Fallbacks, func(o *pgconn.FallbackConfig) bool { return o.Host != c.Host || o.Port != c.Port })
}

// preferNewest makes the driver skip the hosts that have an older history.
func (f *Follower) preferNewest(config *pgconn.Config) {
	if !f.mayChoose(config) {
		return
	}

	next := config.ValidateConnect
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if next != nil {
			if err := next(ctx, conn); err != nil {
				return err
			}
		}
		server, h, err := f.histories.identify(ctx, conn)
		if conn.IsClosed() {
			return err
		}
		if h.Timeline != 0 && f.Note(h) == nil {
			f.surveyFor(ctx, server.ID)
		}
		return f.Note(h)
	}
}

// surveyFor looks for a newer history than a primary's, unless that was done lately.
func (f *Follower) surveyFor(ctx context.Context, server string) {
	f.survey.mu.Lock()
	defer f.survey.mu.Unlock()
	if f.survey.server != server || time.Since(f.survey.at) > surveyEvery {
		f.Primaries(context.WithoutCancel(ctx)) // other connections rely on the result
		f.survey.server = server
		f.survey.at = time.Now()
	}
}

// surveyAfterProbe looks for a newer history, because a probe ends at the first host that the driver accepts.
// Each silent host delays the search. So no connection waits for it, and the probes that confirm a move don't repeat it.
func (f *Follower) surveyAfterProbe(ctx context.Context, began time.Time) {
	f.survey.mu.Lock()
	searched := f.survey.at.After(began)
	f.survey.mu.Unlock()

	confirms := began.Sub(f.survey.probed) < f.survey.period/2
	if !searched && !confirms {
		f.Primaries(ctx)
	}
	f.survey.probed = time.Now()
}

// Primaries asks all hosts of an address that has several, and describes the primaries among them.
func (f *Follower) Primaries(ctx context.Context) []string {
	config, err := f.configure(ctx)
	if err != nil || !f.mayChoose(config) {
		return nil
	}
	config.ConnectTimeout /= 2 // for each host, because a connection may be waiting

	found := map[string]string{} // by ID, because two hosts may lead to one server
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if server, h, _ := f.histories.identify(ctx, conn); h.Timeline != 0 {
			_ = f.Note(h) // older ones are listed, too
			found[server.ID] = fmt.Sprintf("%s (timeline %d)", conn.Conn().RemoteAddr(), h.Timeline)
		}
		return cmp.Or(conn.Close(ctx), pgconn.ErrConnClosed)
	}
	_, _ = pgconn.ConnectConfig(ctx, config) // each host is rejected, so the driver visits them all
	return slices.Sorted(maps.Values(found))
}
