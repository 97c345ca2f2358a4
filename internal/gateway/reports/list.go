package reports

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/rpc/policy"
)

// listing is the answer of the list, or the part of one source.
type listing struct {
	Reports     []listedReport  `json:"reports"`
	Unavailable []listedProblem `json:"unavailable"`
}

type listedReport struct {
	Name    string         `json:"name"`
	Path    string         `json:"path"`
	Kind    viewread.Kind  `json:"kind"`
	Columns []listedColumn `json:"columns"`
	Orders  [][]string     `json:"orders"`
}

type listedColumn struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// listedProblem says why the reports of a sink or service are not listed.
type listedProblem struct {
	Source string `json:"source"`
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

func (s *Server) list(w http.ResponseWriter, r *http.Request) error {
	_, err := parameters(r, func(name string) error { return problem.Invalid("unknown parameter %.60q: this call takes none", name) })
	if err != nil {
		return err
	}
	who := caller.From(r.Context())
	release, err := s.admitRead(who)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := s.waiting(r)
	defer cancel()
	entries := s.catalog.all()
	parts := make([]listing, len(entries))
	if who.Allows(policy.Need{Roles: policy.Reports}) {
		var looks sync.WaitGroup
		for i, name := range slices.Sorted(maps.Keys(entries)) {
			looks.Go(func() { parts[i] = entries[name].list(ctx, who) })
		}
		looks.Wait()
	}
	all := listing{Reports: []listedReport{}, Unavailable: []listedProblem{}}
	for _, part := range parts {
		all.Reports = append(all.Reports, part.Reports...)
		all.Unavailable = append(all.Unavailable, part.Unavailable...)
	}
	body, err := json.Marshal(all)
	if err != nil {
		return err
	}
	s.beginAnswer(w, len(body)+1)
	_, _ = w.Write(append(body, '\n')) // it fails only if the caller has gone
	return nil
}

// list returns what a caller may read of a sink or service.
func (e entry) list(ctx context.Context, who caller.Caller) (part listing) {
	name := e.from.Name
	allowed := func(view string) bool { return who.Allows(policy.Report(name, view)) }
	views, err := e.describe(ctx)
	if err != nil {
		known := e.views
		if slices.Contains(e.views, wildcard) {
			known = slices.Concat(e.views, e.declared)
		}
		if p := e.explain(err, wildcard); slices.ContainsFunc(known, allowed) {
			part.Unavailable = []listedProblem{{name, p.Code, p.Detail}}
		}
		return part
	}
	for _, v := range views {
		if !e.selects(v) || !allowed(v.Name) {
			continue
		}
		report := listedReport{Name: name + "/" + v.Name, Path: pathOf(who, name, v.Name), Kind: v.Kind, Columns: []listedColumn{}, Orders: [][]string{}}
		for _, c := range v.Columns {
			report.Columns = append(report.Columns, listedColumn{c.Name, string(c.Type)})
		}
		report.Orders = append(report.Orders, v.Orders...)
		part.Reports = append(part.Reports, report)
	}
	return part
}
