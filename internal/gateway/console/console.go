// Package console serves the web console: static pages, and below /console/ the JSON that only these
// pages use. That JSON may change with any release. The page Log uses the gateway's /v1/.
//
// The console only reads, and keeps nothing between requests. So the pages themselves keep the
// history that their charts show. It does not ask who the caller is.
//
// It asks for the cluster's status over the client's own connections (adminrpc.Observer). So it finds
// the servers as any client does, also one in its own process. Servers give counters, and the pages
// compute rates from them. A page follows the log by asking for its newest transactions and not by a
// feed, so that a browser keeps up with any rate.
package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/waltz-log/waltz/internal/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/waltz"
)

// Options say what a console shows.
type Options struct {
	Client   *waltz.Client      // required
	Observer *adminrpc.Observer // required; Client was dialled with its option
	Sources  []Source           // what the page Views shows; default: nothing

	// ClusterFlags name the cluster in the commands that are shown, such as "--zk host:2181". They are
	// quoted for a shell. Default: --server with the server that has answered.
	ClusterFlags string
	// LogFlags name the log in the commands that are shown, in the same way. Default: --log "$LOG".
	LogFlags string
	// WithTLS adds the flags of TLS to the commands of operators in a text. Default: it adds none.
	WithTLS func(text string) string
}

type console struct {
	Options
	flights singleflight.Group
}

// New returns the handler of all paths outside /v1/.
func New(o Options) http.Handler {
	if o.WithTLS == nil {
		o.WithTLS = func(text string) string { return text }
	}
	o.LogFlags = cmp.Or(o.LogFlags, `--log "$LOG"`)
	c, mux := &console{Options: o}, http.NewServeMux()
	servePages(mux)
	mux.Handle("GET /console/about", c.answer(c.about))
	mux.Handle("GET /console/overview", c.answer(c.overview))
	mux.Handle("GET /console/traffic", c.answer(c.traffic))
	mux.Handle("GET /console/views", c.answer(c.sources))
	mux.Handle("GET /console/views/{source}", c.answer(c.views))
	mux.Handle("GET /console/views/{source}/rows", c.answer(c.rows))
	return mux
}

// answerMax is how long a request waits for the log, its servers or a database.
const answerMax = 10 * time.Second

// errLate is the cause when that time is over.
var errLate = errors.New("no answer within 10 seconds")

// answer serves what read returns as JSON. Equal requests at the same time share one call. So many open
// pages don't multiply the load on a database that is slow already.
func (c *console) answer(read func(context.Context, *http.Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err, _ := c.flights.Do(r.URL.RequestURI(), func() (any, error) {
			ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(r.Context()), answerMax, errLate)
			defer cancel()
			v, err := read(ctx, r)
			if err != nil && ctx.Err() != nil {
				return nil, errLate
			} else if err != nil {
				return nil, err
			}
			return json.Marshal(v)
		})
		if err != nil {
			p, is := errors.AsType[*problem.Problem](err)
			if !is {
				p = problem.New(http.StatusServiceUnavailable, "unavailable", "%v", err)
			}
			p.Write(w)
			return
		}
		setHeaders(w, "application/json", "no-store")
		_, _ = w.Write(body.([]byte)) // it fails only if the caller has gone
	})
}

type about struct {
	Name       string `json:"name"`
	LogID      string `json:"log_id"`
	Partitions int    `json:"partitions"`
	Release    string `json:"release"`
}

func (c *console) about(context.Context, *http.Request) (any, error) {
	return about{c.Client.Name(), c.Client.LogID(), c.Client.Partitions(), version.Own().Release}, nil
}

// advice says what is wrong, and what to type.
type advice struct {
	Level   string `json:"level"`
	About   string `json:"about,omitempty"`
	Text    string `json:"text"`
	Command string `json:"command,omitempty"` // quoted for a shell
}

// The levels of advice.
const (
	bad  = "bad"
	warn = "warn"
	note = "note"
)
