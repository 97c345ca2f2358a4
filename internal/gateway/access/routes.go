package access

import (
	"net/http"
	"strconv"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/rpc/policy"
)

// pages are the paths of the console's pages. They are the same for everybody, and fetch their data.
var pages = []string{"/", "/log", "/views"}

// rule says who may use a route.
type rule struct {
	roles   policy.Roles // one of them is needed; for the partition in the path, if there is one
	readAll bool         // the role read for all partitions is needed, too
	stream  bool         // the answer lasts until somebody ends it
}

// routes finds the rule of a request. It matches paths as the handlers behind it do.
type routes struct{ mux *http.ServeMux }

// match is what the mux "writes" to. Its Header gets Allow for a wrong method.
type match struct {
	rule      *rule
	partition string
	header    http.Header
}

func (m *match) Header() http.Header         { return m.header }
func (m *match) Write(b []byte) (int, error) { return len(b), nil }
func (m *match) WriteHeader(int)             {}

func (ru *rule) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if m, is := w.(*match); is {
		m.rule, m.partition = ru, r.PathValue("partition")
	}
}

// newRoutes returns the table. The roles of /v1/ are those of the same calls over gRPC.
func newRoutes() *routes {
	const partition = "/v1/partitions/{partition}"
	mux := http.NewServeMux()
	add := func(ru rule, method string, paths ...string) {
		for _, path := range paths {
			if path == "/" {
				path = "/{$}"
			}
			mux.Handle(method+" "+path, &ru)
		}
	}
	add(rule{roles: policy.Any}, "GET", "/v1/openapi.json", "/v1/log", "/v1/kinds", "/v1/partition-of", "/v1/partitions")
	add(rule{roles: policy.Read | policy.Append}, "GET", partition)
	add(rule{roles: policy.Read}, "GET", partition+"/transactions", partition+"/transactions/{id}")
	add(rule{roles: policy.Read, stream: true}, "GET", partition+"/feed")
	add(rule{roles: policy.Append}, "POST", partition+"/transactions", partition+"/append")
	add(rule{roles: policy.Read, stream: true}, "GET", "/v1/feed") // the handler asks for the role for each partition
	add(rule{roles: policy.Any}, "POST", ticketsPath)

	// The handlers ask for the role for the single report.
	add(rule{roles: policy.Any}, "GET", "/v1/reports")
	add(rule{roles: policy.Reports}, "GET", "/v1/reports/{source}/{view}")
	add(rule{roles: policy.Reports, stream: true}, "GET", "/v1/reports/{source}/{view}/feed")

	add(rule{roles: policy.Any}, "GET", pages...)
	add(rule{roles: policy.Any}, "GET", "/assets/", "/console/about")
	add(rule{roles: policy.Admin}, "GET", "/console/verdict", "/console/overview", "/console/traffic")
	add(rule{roles: policy.Admin, readAll: true}, "GET", "/console/views", "/console/views/") // rows and dead letters of all partitions
	return &routes{mux}
}

// find returns the rule of a request, and what its caller needs.
func (all *routes) find(answer http.Header, r *http.Request) (*rule, []policy.Need, *problem.Problem) {
	m := &match{header: http.Header{}}
	all.mux.ServeHTTP(m, r)
	if allow := m.header.Get("Allow"); allow != "" {
		return nil, nil, wrongMethod(answer, allow)
	}
	if m.rule == nil {
		return nil, nil, noPath()
	}
	needs := []policy.Need{{Roles: m.rule.roles}}
	if p, err := strconv.ParseInt(m.partition, 10, 32); err == nil {
		needs[0] = m.rule.roles.In(txn.Partition(p))
	} else if m.partition != "" { // whatever the handler makes of it
		needs[0] = m.rule.roles.InAll()
	}
	if m.rule.readAll {
		needs = append(needs, policy.Read.InAll())
	}
	return m.rule, needs, nil
}

// isFeed reports whether a request opens a feed.
func (all *routes) isFeed(r *http.Request) bool {
	found, _, _ := all.find(http.Header{}, r)
	return found != nil && found.stream
}

func wrongMethod(answer http.Header, allow string) *problem.Problem {
	answer.Set("Allow", allow)
	return problem.New(http.StatusMethodNotAllowed, "method-not-allowed", "this path takes only %s", allow)
}

func noPath() *problem.Problem {
	return problem.NotFound("there is no such path: /v1/openapi.json lists those of the HTTP interface")
}
