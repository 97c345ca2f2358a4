package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// checkAdditions names what people have added to the serving tables, and a new version would lack.
func checkAdditions(ctx context.Context, f *inspection) error {
	if !f.isNewVersion() {
		return nil
	}

	services, err := f.serving.State().Services(ctx)
	for _, r := range services[f.Name].Relations {
		grants, failed := f.onlyServing(ctx, r.Name, sqlcatalog.Catalog.Grants)
		err = errors.Join(err, failed)
		if len(grants) > 0 {
			const text = "version %d does not inherit the grants on %s (%s): run migrate, and repeat them there; readers of the name in the first schema or database keep SELECT"
			f.found.Add(findings.Warning, findings.Table, r.Name, fmt.Sprintf(text, f.Version, r.Name, strings.Join(grants, ", ")))
		}
	}

	for _, t := range f.Program.Tables {
		indexes, failed := f.onlyServing(ctx, t.Name, sqlcatalog.Catalog.IndexNames)
		err = errors.Join(err, failed)
		for _, name := range indexes {
			if f.madeByHand(t, name) {
				const text = "version %d lacks the index %s, which was made by hand on the table %s: declare it with SQLIndex(%[2]q, ...)"
				f.found.Add(findings.Warning, findings.Index, name, fmt.Sprintf(text, f.Version, name, t.Name))
			}
		}
	}
	return err
}

// onlyServing returns what a table has in the serving version, and not in the release's own.
func (f *inspection) onlyServing(ctx context.Context, table string, list func(sqlcatalog.Catalog, context.Context, string) ([]string, error)) ([]string, error) {
	had, err := list(f.serving.Catalog(), ctx, table)
	if err != nil || f.own.DB == nil {
		return had, err
	}

	has, err := list(f.own.Catalog(), ctx, table)
	return slices.DeleteFunc(had, func(one string) bool { return slices.Contains(has, one) }), err
}

// madeByHand reports whether neither Waltz has made an index of the serving version, nor the program declares it.
func (f *inspection) madeByHand(t *model.Table, index string) bool {
	stored := f.serving.Record.Tables[t.Name]
	if stored == nil || strings.HasPrefix(index, "waltz_") {
		return false
	}

	known := slices.Concat(stored.Indexes, sqllex.Words(strings.Join(f.Statements, " ")))
	for _, ix := range f.Program.IndexesIn(f.Dialect, t) {
		known = append(known, ix.Name)
	}
	for _, ix := range t.Custom {
		if ix.SQL[f.Dialect] != "" {
			known = append(known, ix.Name)
		}
	}
	return !slices.Contains(known, strings.ToLower(index))
}
