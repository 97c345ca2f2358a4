package viewhost

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// Exposures returns warnings about those who can get around the row security of a captured table. A grant on a
// derived view is taken as intended, unless it may come from default privileges.
func (h Host) Exposures(ctx context.Context) (warnings []string, _ error) {
	if len(h.Sink.Private) == 0 {
		return nil, nil
	}
	if h.Dialect != sqldialect.PostgreSQL {
		return []string{fmt.Sprintf("the source's row security does not apply to %s: whoever may read the target's database gets all rows, so limit who may",
			strings.Join(h.Sink.Private, ", "))}, nil
	}
	internal := slices.Concat(h.Sink.PrivateMirrors(), h.filler(registry.Version{}).PrivateTables())
	query := fmt.Sprintf(`SELECT grantee, string_agg(relation, ', ' ORDER BY relation) FROM (%s UNION SELECT * FROM (%s) AS g
		WHERE id IN (SELECT (aclexplode(defaclacl)).grantee FROM pg_default_acl WHERE defaclobjtype = 'r')) AS g
		WHERE grantee <> quote_ident(current_user) GROUP BY 1 ORDER BY 1`, sqlviews.Grants(internal), sqlviews.Grants(h.Sink.Private))
	rows, err := sqltable.Strings(ctx, sqltable.Standard(h.registry.DB), 2, query)
	for _, row := range rows {
		warnings = append(warnings, fmt.Sprintf("the source's row security does not apply to %s in the target: unless it may see all rows, run there: REVOKE ALL ON %s FROM %[1]s", row[0], row[1]))
	}
	return warnings, err
}

func (h Host) privateTables() (names []string) {
	for _, v := range h.Sink.Views {
		if slices.Contains(h.Sink.Private, v.Table) {
			names = append(names, h.Table(v))
		}
	}
	return names
}
