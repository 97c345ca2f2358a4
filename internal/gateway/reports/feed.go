package reports

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/sse"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/rpc/policy"
)

func knownToFeeds(name string) error {
	if name == sse.LastEventIDParameter || name == sse.ProblemsParameter {
		return nil
	}
	return problem.Invalid("unknown parameter %.60q: a report's feed has no filters and no position; it says when to read the report again", name)
}

func (s *Server) follow(w http.ResponseWriter, r *http.Request) error {
	who := caller.From(r.Context())
	name := r.PathValue("source")
	view := r.PathValue("view")
	if err := who.Require(policy.Report(name, view)); err != nil {
		return err
	}
	query, err := parameters(r, knownToFeeds)
	if err != nil {
		return err
	}
	if text := query.Get(sse.ProblemsParameter); query.Has(sse.ProblemsParameter) && text != "events" && text != "status" {
		return problem.Invalid("%s %.60q: want events or status", sse.ProblemsParameter, text)
	}
	hold := s.feeds.Hold(who.Key)
	defer hold.Release()
	if !hold.TryGrow(1) {
		return problem.Busy("the gateway has %d feeds of reports open, which is its limit: try again, use another gateway, or raise --report-feeds", s.o.FeedsMax)
	}
	ctx, cancel := s.waiting(r)
	defer cancel()
	from, err := s.catalog.find(ctx, name, view)
	if err != nil {
		return err
	}
	f := &feed{source: from, view: view, follower: from.reader.Follow(view), heartbeat: s.o.Heartbeat}
	defer f.follower.Close()
	first, err := f.follower.Next(ctx)
	if isFinal(err) {
		return from.explain(err, view)
	}
	f.stream = sse.Open(w, r, sse.Options{TransferTimeout: s.o.TransferTimeout, Stop: s.o.Stop})
	f.stream.Close(f.run(first, err))
	return nil
}

// isFinal reports whether an error of a follower ends its feed.
func isFinal(err error) bool {
	return errors.Is(err, viewread.ErrNoView) || errors.Is(err, viewread.ErrClosed)
}

// feed writes the changes of a view as server-sent events. It has no queue: a slow caller gets only the
// newest status.
type feed struct {
	source    *source
	view      string
	follower  *viewread.Follower
	stream    *sse.Stream
	heartbeat time.Duration
	trouble   *problem.Problem // why the view can't be read or is stale, or nil
	latest    viewread.Status
	stale     string // the last result of the source's freshness
	offline   bool   // the caller has been told so
}

// errSilent is the cause when a heartbeat is due.
var errSilent = errors.New("nothing has changed")

// run begins with the first result of the follower. It returns why the feed ends, or nil if the stream has.
func (f *feed) run(latest viewread.Status, err error) *problem.Problem {
	f.stale = f.source.freshness.Stale(f.stream.Context())
	for {
		switch {
		case err == nil:
			if err := f.addChange(latest); err != nil {
				return problemOf(err)
			}
		case isFinal(err):
			return f.source.explain(err, f.view)
		case f.stream.Context().Err() != nil:
			return nil //nolint:nilerr // the stream knows why it has ended
		case !errors.Is(err, errSilent):
			f.trouble = f.source.explain(err, f.view)
			f.addOffline(f.trouble)
		case f.trouble != nil:
			f.addOffline(f.trouble)
		default:
			if why := f.addHeartbeat(); why != nil {
				return why
			}
		}
		if !f.stream.Flush() {
			return nil
		}
		latest, err = f.next()
	}
}

// staleEvery is how often a silent feed looks at the verdict on its source.
const staleEvery = time.Second

// next waits for a change. It returns errSilent when a heartbeat is due, or when the verdict has changed.
func (f *feed) next() (viewread.Status, error) {
	for due := time.Now().Add(f.heartbeat); ; {
		ctx, cancel := context.WithTimeoutCause(f.stream.Context(), min(staleEvery, time.Until(due)), errSilent)
		latest, err := f.follower.Next(ctx)
		if err != nil && errors.Is(err, ctx.Err()) {
			err = context.Cause(ctx)
		}
		cancel()
		before := f.stale
		f.stale = f.source.freshness.Stale(f.stream.Context())
		if !errors.Is(err, errSilent) || f.stale != before || !time.Now().Before(due) {
			return latest, err
		}
	}
}

func (f *feed) addChange(latest viewread.Status) error {
	f.latest = latest
	f.trouble = f.outdated(latest.Stale)
	latest.Stale = cmp.Or(latest.Stale, f.stale)
	data, err := json.Marshal(statusOf(latest))
	if err != nil {
		return err
	}
	if latest.Stale == "" {
		f.addOnline()
	}
	f.stream.Event("changed", "", data)
	if latest.Stale != "" {
		f.addOffline(f.outdated(latest.Stale))
	}
	return nil
}

// outdated returns the problem for a reason why the view is stale, or nil for "".
func (f *feed) outdated(why string) *problem.Problem {
	if why == "" {
		return nil
	}
	return behind(f.latest, "%s may lack changes of its source, because %s: waltz status tells more", f.source.from.Name, why)
}

// addHeartbeat says whether the silence means that nothing is new. It returns a problem that ends the feed.
func (f *feed) addHeartbeat() *problem.Problem {
	switch why := cmp.Or(f.source.liveness.check(f.stream.Context()), f.outdated(f.stale)); {
	case why == nil:
		f.addOnline()
		f.stream.Heartbeat()
	case why.Status == http.StatusServiceUnavailable:
		f.addOffline(why)
	default:
		return why
	}
	return nil
}

func (f *feed) addOffline(why *problem.Problem) {
	f.offline = true
	f.stream.Offline(why)
}

// addOnline adds nothing unless the feed was offline.
func (f *feed) addOnline() {
	if f.offline {
		f.offline = false
		f.stream.Online()
	}
}
