package preflight

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// checkHumanText compares the tag human with the collations. The deploy metadata does not have the tag, because
// earlier releases and other services compare its columns.
func checkHumanText(ctx context.Context, f *inspection) error {
	tagged := false
	for _, t := range f.Program.Tables {
		has := slices.ContainsFunc(t.Rows.Columns, func(c sqltable.Column) bool { return c.Human })
		tagged = tagged || has
		if has || f.planning || f.namedByReport(t) {
			if err := f.compareCollations(ctx, t); err != nil {
				return err
			}
		}
	}

	db := cmp.Or(f.own.DB, f.pools[1])
	if !tagged || f.Dialect != sqldialect.PostgreSQL || db == nil {
		return nil
	}

	var folds bool
	err := db.QueryRowContext(ctx, "SELECT lower('Ü') = 'ü'").Scan(&folds)
	if err == nil && !folds {
		f.found.Add(findings.Warning, findings.Service, f.Name, "the database's locale knows only the letters A to Z, so ILIKE misses others even in a column with the tag human: "+
			`use a database with a locale such as en_US.UTF-8, or write COLLATE "und-x-icu" in the queries`)
	}
	return err
}

func (f *inspection) compareCollations(ctx context.Context, t *model.Table) error {
	stored := f.own.Record.Tables[t.Name]
	if stored == nil {
		return nil
	}
	if _, stays := columnlist.Added(stored.Columns, t.Rows.String()); !stays || !stored.Made {
		return nil
	}

	served := f.servedBefore()
	columns, err := f.own.Catalog().Columns(ctx, "", t.Name)
	for _, c := range columns {
		i := t.Rows.Column(c.Name)
		name := t.Name + "." + c.Name
		switch bytewise := c.CollationID == "C" || strings.HasSuffix(c.CollationID, "_bin"); {
		case i < 0 || c.CollationID == "": // also on SQLite, where the tag changes only queries
		case t.Rows.Columns[i].Human && bytewise:
			reason := fmt.Errorf("the column %s has the tag human, but was created without it, and keeps its order: %s", name, registry.Rebuild(f.nextVersion()-1))
			f.found.Refuse(findings.Column, name, findings.WithEdit(reason, findings.Edit{Version: f.nextVersion()}))
		case !t.Rows.Columns[i].Human && c.CollationID == "utf8mb4_unicode_520_ci" && f.namedByReport(t) && !served:
			reason := fmt.Errorf("the column %s still ignores case, so a report on its table can be wrong: restore the tag human; or %s", name, registry.Rebuild(f.nextVersion()-1))
			f.found.Refuse(findings.Column, name, findings.WithEdit(reason, findings.Edit{Version: f.nextVersion()}))
		case !t.Rows.Columns[i].Human && !bytewise:
			const text = "the column %s has the collation %s, which a new version would lose: give its field the tag human"
			f.found.Add(findings.Warning, findings.Column, name, fmt.Sprintf(text, name, c.CollationID))
		}
	}
	return err
}

// namedByReport reports whether the SELECT of a report has the name of a table.
func (f *inspection) namedByReport(t *model.Table) bool {
	isName := func(token sqllex.Token) bool { return strings.EqualFold(token.Content(), t.Name) }
	return slices.ContainsFunc(f.Program.Reports, func(r *model.Report) bool { return slices.ContainsFunc(sqllex.Scan(f.Dialect, r.Query.SQL()), isName) })
}
