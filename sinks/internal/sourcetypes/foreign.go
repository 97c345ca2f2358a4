package sourcetypes

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/pgtree"
)

// This file checks what package translate can't know of a SELECT for SQLite or MySQL: whether the source accepts it,
// and whether it depends on the source's time zone or own functions. The source compiles each SELECT, as a
// temporary view in a transaction that is rolled back.

const orPostgres = ", or use PostgreSQL as the target"

// foreign has the state of a check for SQLite or MySQL. Its trial is in the source.
type foreign struct {
	checker
	target sqldialect.Dialect
}

func (t Target) checkForeign(ctx context.Context, source *pgx.Conn, views Views) ([]Problem, error) {
	if source == nil {
		const text = "only the source can tell whether the SELECTs mean the same in %s: write source.postgres in the file, or give --postgres"
		return []Problem{{Offset: -1, Text: fmt.Sprintf(text, t.Dialect)}}, nil
	}
	db := stdlib.OpenDB(*source.Config())
	defer func() { _ = db.Close() }() // nothing was committed
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("check the views in the source: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // nothing is to stay
	f := &foreign{target: t.Dialect}
	f.Views = views
	f.trial = trial{tx: tx, Target: Target{Dialect: postgres, Sink: rand.Text()}}
	if err := f.checkAll(ctx); err != nil {
		return nil, fmt.Errorf("check the views in the source: %w", err)
	}
	return f.problems, nil
}

func (f *foreign) checkAll(ctx context.Context) error {
	path := strings.Join(append([]string{"pg_temp"}, postgres.QuoteAll(f.Database.SearchPath)...), ", ")
	if _, err := f.tx.ExecContext(ctx, "SET TRANSACTION READ WRITE; SET LOCAL TimeZone = 'UTC'; SET LOCAL search_path = "+path); err != nil {
		return err
	}
	var grant string
	err := f.read(ctx, &grant, `SELECT to_json(CASE WHEN NOT has_database_privilege(current_database(), 'TEMPORARY')
		THEN format('GRANT TEMPORARY ON DATABASE %I TO %I', current_database(), current_user) END)`)
	if err != nil {
		return err
	}
	if grant != "" {
		f.refuse("for a target in %s, the source must compile the SELECTs as temporary views: run %s there", f.target, grant)
		return nil
	}
	for _, s := range f.Selects {
		v, refused, err := f.compile(ctx, s.Written())
		if err != nil {
			return err
		}
		if refused != nil {
			f.report(s, spot{word: refused.word}, "the source refuses the SELECT: %s%s", refused.message, refused.remedy(": write it in PostgreSQL's SQL"))
			continue
		}
		for _, use := range v.calls {
			if !use.BuiltIn {
				f.report(s, use.at, "for %s, the source uses a function that is not built in: cast the arguments to built-in types"+orPostgres, use.at)
			}
		}
		if err := f.checkUTC(ctx, s, v); err != nil {
			return err
		}
	}
	return nil
}

// checkUTC reports what depends on the source's time zone, unless that is UTC, in which the mirrors have their times.
func (f *foreign) checkUTC(ctx context.Context, s Select, v *compiled) error {
	if utcName.MatchString(f.Database.TimeZone) {
		return nil
	}
	how := fmt.Sprintf("the time zone, which is %s in the source, and UTC in %s", f.Database.TimeZone, f.target)
	const inUTC = "if you mean UTC, run ALTER ROLE … SET timezone = 'UTC'; for the sink's role in the source" + orPostgres
	for _, use := range v.calls {
		if use.readsZone() {
			f.report(s, use.at, "%s depends on %s: %s", use.at, how, inUTC)
		}
	}
	v.tree.Walk(func(n *pgtree.Node, queries []*pgtree.Node) {
		for _, at := range zonedByUnion(n, queries) {
			f.report(s, at, "%s converts a time, which depends on %s: %s", at, how, inUTC)
		}
		if word := valueFunction(n); strings.HasPrefix(word, "localtime") || word == "current_date" || word == "current_time" {
			f.report(s, spot{word: word}, "%s depends on %s: %s", word, how, inUTC)
		}
	})
	if len(constantsOf(v.tree)) == 0 {
		return nil
	}
	depends, err := f.dependsOn(ctx, v, "TimeZone", "<+0517>-05:17")
	if !depends {
		return err
	}
	f.report(s, s.literalLike(timeWithoutZone), "a time without a zone depends on %s: write its offset, as in '2026-03-01 09:30+01'", how)
	return err
}
