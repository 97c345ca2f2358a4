// Package console serves the web console: static pages, and below /console/ the JSON that only these
// pages use. That JSON may change with any release. The page Log uses the gateway's /v1/.
//
// The console only reads. Package health judges what it shows, and the pages themselves keep the
// history that their charts show. All URLs are relative, so the console works below any path.
//
// It asks for the cluster's status over the client's own connections (adminrpc.Observer). So it finds
// the servers as any client does, also one in its own process. Servers give counters, and the pages
// compute rates from them. A page follows the log by asking for its newest transactions and not by a
// feed, so that a browser keeps up with any rate.
package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/waltz"
)

// Options say what a console shows. All are required.
type Options struct {
	Client   *waltz.Client
	Observer *adminrpc.Observer // Client was dialled with its option
	Monitor  *health.Monitor    // of the same log
}

type console struct{ Options }

// New returns the handler of all paths outside /v1/.
func New(o Options) http.Handler {
	c, mux := &console{o}, http.NewServeMux()
	servePages(mux)
	mux.Handle("GET /console/about", reader(c.about))
	mux.Handle("GET /console/verdict", reader(c.verdict))
	mux.Handle("GET /console/overview", reader(c.overview))
	mux.Handle("GET /console/traffic", share(500*time.Millisecond, c.traffic))
	mux.Handle("GET /console/views", reader(c.sources))
	mux.Handle("GET /console/views/services", reader(c.services))
	mux.Handle("GET /console/views/{source}", reader(c.views))
	mux.Handle("GET /console/views/{source}/rows", share(2*time.Second, c.rows))
	return mux
}

// checkPatience is how long a request for one thing waits for the monitor's check. That ends before.
const checkPatience = 20 * time.Second

// reader returns what a request gets as JSON.
type reader func(context.Context, *http.Request) (any, error)

func (read reader) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body []byte
	v, err := read(r.Context(), r)
	if err == nil {
		body, err = json.Marshal(v)
	}
	if err != nil {
		p, is := errors.AsType[*problem.Problem](err)
		if !is {
			p = problem.Unavailable("%v", err)
		}
		p.Write(w)
		return
	}
	setHeaders(w, "application/json")
	_, _ = w.Write(body) // it fails only if the caller has gone
}

type about struct {
	Name       string `json:"name"`
	LogID      string `json:"log_id"`
	Partitions int    `json:"partitions"`
	Release    string `json:"release"`

	Readable []waltz.Partition `json:"readable"` // by the caller
}

func (c *console) about(ctx context.Context, _ *http.Request) (any, error) {
	denied := func(p waltz.Partition) bool { return !caller.From(ctx).Allows(policy.Read.In(p)) }
	readable := slices.DeleteFunc(partset.All(c.Client.Partitions()), denied)
	return about{c.Client.Name(), c.Client.LogID(), c.Client.Partitions(), version.Own().Release, readable}, nil
}
