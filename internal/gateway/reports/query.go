package reports

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

var (
	pageParameters     = []string{"after", "for", "limit", "order", "cursor", "null"}
	repeatedParameters = []string{"after", "null"}
)

// parameters returns the query of a request. known returns an error for a name that the route lacks.
func parameters(r *http.Request, known func(name string) error) (url.Values, error) {
	if refusal := problem.UnusedBody(r, "put the parameters into the query"); refusal != nil {
		return nil, refusal
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, problem.Invalid("the query is malformed: %v: percent-encode its values", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if err := known(name); err != nil {
			return nil, err
		}
		if n := len(query[name]); n > 1 && !slices.Contains(repeatedParameters, name) {
			return nil, problem.Invalid("the parameter %.60q is given %d times: give it once", name, n)
		}
	}
	return query, nil
}

// filteredColumn reads the name of a parameter that is where.COLUMN, or where[COLUMN] as generated clients write it.
func filteredColumn(name string) (column string, is bool) {
	if rest, is := strings.CutPrefix(name, "where["); is {
		return strings.CutSuffix(rest, "]")
	}
	return strings.CutPrefix(name, "where.")
}

func knownToPages(name string) error {
	if _, isFilter := filteredColumn(name); isFilter || slices.Contains(pageParameters, name) {
		return nil
	}
	if len(name) < 100 && mistake.Nearest(name, pageParameters) != "" {
		return problem.Invalid("unknown parameter %q%s A filter is written where.COLUMN=VALUE", name, mistake.Suggestion(name, pageParameters))
	}
	return problem.Invalid("unknown parameter %.60q: want where.COLUMN for a filter, or one of %s", name, strings.Join(pageParameters, ", "))
}

// parseQuery reads the parameters of a page. The reader checks columns and values.
func parseQuery(view string, query url.Values) (q viewread.Query, err error) {
	q.View = view
	if q.After, err = parseAfter(query["after"]); err != nil {
		return q, err
	}
	if q.Where, err = parseFilters(query); err != nil {
		return q, err
	}
	if query.Has("order") {
		if q.Order, err = parseOrder(query.Get("order")); err != nil {
			return q, err
		}
	}
	q.Limit = viewread.LimitDefault
	if query.Has("limit") {
		q.Limit, err = strconv.Atoi(query.Get("limit"))
		if err != nil || q.Limit < 1 || q.Limit > viewread.LimitMax {
			return q, problem.Invalid("limit %.60q: want a whole number from 1 to %d", query.Get("limit"), viewread.LimitMax)
		}
	}
	q.Cursor = query.Get("cursor")
	if query.Has("cursor") && q.Cursor == "" {
		return q, problem.Invalid("the cursor is empty: the first page needs none, and after the last one there is none")
	}
	q.Decision = query.Has("for")
	if q.Decision && query.Get("for") != "decision" {
		return q, problem.Invalid("for %.60q: want decision", query.Get("for"))
	}
	return q, nil
}

func parseAfter(texts []string) (all []viewread.Position, _ error) {
	for _, text := range texts {
		positions, err := viewread.ParsePositions(text)
		if err != nil {
			return nil, problem.Invalid("after: %v", err)
		}
		for _, p := range positions {
			if p.ID >= 1<<53 {
				return nil, problem.Invalid("after %s: no log gets that long: give the position that an append has returned", p)
			}
		}
		all = append(all, positions...)
	}
	return all, nil
}

// parseFilters returns the filters sorted by column, so that equal reads look equal.
func parseFilters(query url.Values) (all []viewread.Filter, _ error) {
	for name := range query {
		if column, is := filteredColumn(name); is {
			all = append(all, viewread.Filter{Column: column, Value: query.Get(name)})
		}
	}
	for _, column := range query["null"] {
		all = append(all, viewread.Filter{Column: column, Null: true})
	}
	slices.SortFunc(all, func(a, b viewread.Filter) int { return strings.Compare(a.Column, b.Column) })
	for i, f := range all {
		if f.Column == "" {
			return nil, problem.Invalid("a filter has no column: write where.COLUMN=VALUE, or null=COLUMN")
		}
		if i > 0 && all[i-1].Column == f.Column {
			return nil, problem.Invalid("the column %.60q has two filters: give it one", f.Column)
		}
	}
	return all, nil
}

func parseOrder(text string) (order []viewread.Sort, _ error) {
	seen := map[string]bool{}
	for part := range strings.SplitSeq(text, ",") {
		column, descending := strings.CutPrefix(part, "-")
		if column == "" || seen[column] {
			return nil, problem.Invalid("order %.60q: want each column once, with a minus for a descending one, such as -sold,name", text)
		}
		seen[column] = true
		order = append(order, viewread.Sort{Column: column, Descending: descending})
	}
	return order, nil
}
