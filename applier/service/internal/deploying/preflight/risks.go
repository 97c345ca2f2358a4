package preflight

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/patterns"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// checkNullTypes reports the columns that store a type such as sql.NullTime as text, without a tag that says so.
func checkNullTypes(_ context.Context, f *inspection) error {
	for _, t := range f.Program.Tables {
		for _, text := range t.Rows.Warnings {
			f.found.Refuse(findings.Table, t.Name, fmt.Errorf("table %s: %s", t.Name, text))
		}
	}
	return nil
}

// checkServerZone reports own SQL whose dates depend on a setting of the PostgreSQL server. A rebuild on
// another server would give other rows.
func checkServerZone(ctx context.Context, f *inspection) error {
	hasSQL := f.Program.HasOwnSQL()
	db := cmp.Or(f.own.DB, f.pools[1])
	if f.Dialect != sqldialect.PostgreSQL || !hasSQL || db == nil {
		return nil
	}
	const query = `SELECT setting, source IN ('client', 'session') OR ` + SessionIsUTC + ` FROM pg_settings WHERE name = 'TimeZone'`
	var zone string
	var chosen bool
	if err := db.QueryRowContext(ctx, query).Scan(&zone, &chosen); err != nil {
		return fmt.Errorf("read the time zone of PostgreSQL: %w", err)
	}
	if !chosen {
		f.found.Refuse(findings.Service, f.Name, fmt.Errorf("the service's own SQL takes dates in the PostgreSQL server's time zone %s, so another server would give other rows: "+
			"add timezone=UTC to the address, or timezone=%[1]s if the tables rely on that zone", zone))
	}
	return nil
}

// checkObserved passes the patterns of routes on to a new version. For a plan, it lists what only requests show.
func checkObserved(ctx context.Context, f *inspection) error {
	if f.planning {
		f.found.Add(findings.Unchecked, findings.Route, "", "a plan sees no routes: the start refuses a request with an untagged secret, before the takeover")
	}
	if f.serving == nil {
		return nil
	}
	observed := &f.serving.Record.Observed
	f.Metadata.Checked.Patterns = observed.Patterns
	if !f.planning {
		return nil
	}
	if !observed.KindsChecked { // an earlier release of Waltz has started last, and has only warned
		for _, message := range slices.Sorted(maps.Keys(observed.Violations)) {
			text := fmt.Sprintf("unless it was corrected since %s, this fails now: %s", observed.Violations[message], message)
			f.found.Add(findings.Warning, findings.Function, "", text)
		}
	}
	samples, err := patterns.Keys{State: f.serving.State(), Service: f.Name}.Samples(ctx)
	routes := slices.Clone(observed.Patterns)
	for _, text := range samples {
		route, _, _ := strings.Cut(text, ":")
		routes = append(routes, route)
	}
	if len(routes) > 0 {
		slices.Sort(routes)
		f.found.Add(findings.Unchecked, findings.Route, "", fmt.Sprintf("idempotency keys belong to %q: "+
			"keep these patterns and methods, apart from the names of wildcards, or a repeated request commits again; "+
			"if a route with WithCaller is older than Waltz 0.5.0 and not in this list, keep the names of its wildcards, too", slices.Compact(routes)))
	}
	return err
}

// SessionIsUTC is an SQL condition for PostgreSQL.
const SessionIsUTC = `timestamptz '2025-01-01' = '2025-01-01 00:00Z' AND timestamptz '2025-07-01' = '2025-07-01 00:00Z'`

// checkChangesByHand warns of added constraints and public writers. The status finds these by itself.
func checkChangesByHand(ctx context.Context, f *inspection) error {
	if !f.own.Opened() {
		return nil
	}

	own := slices.Collect(maps.Keys(f.Metadata.OwnTables()))
	risks, err := f.own.Catalog().Risks(ctx, f.Program.TableNames(), own)
	for _, risk := range risks {
		f.found.Add(findings.Warning, findings.Table, risk.Table, risk.Text)
	}
	return err
}
