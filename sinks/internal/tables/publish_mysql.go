package tables

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// On MySQL, each DDL statement commits by itself, but one RENAME TABLE can rename many views. So:
//
//  1. The new views are created as waltz_new_NAME. One that reads another new view has that view's SQL
//     in a WITH clause, because the name still means the old one.
//  2. One RENAME swaps all views. It also brings the view waltz_shown_SINK into being, which has a [swap].
//  3. The registry is updated, the views of step 1 get their plain SQL, and waltz_shown_SINK is dropped.
//
// If the process dies before step 2, readers see the old version. If it dies later, they see the new one,
// waltz_shown_SINK says so, and the next process does step 3.
const (
	newPrefix  = "waltz_new_"
	oldPrefix  = "waltz_old_"
	swapPrefix = "waltz_shown_"
	nextSwap   = "waltz_next" // the name of waltz_shown_SINK before step 2
)

// swap is a publication that readers see, and that the registry may not have yet.
type swap struct {
	Sink    string
	Version int
	Show    []string
	At      int64
	Bound   []string // the views that have a WITH clause from step 1
}

var (
	noTable  = code{mysql: 1146}
	noColumn = code{mysql: 1054}
)

func (r *Registry) publishMySQL(ctx context.Context, p *publication) error {
	s := swap{Sink: p.to.Sink, Version: p.to.Version, Show: p.to.show, At: p.at}
	err := r.stage(ctx, p, &s)
	if err == nil { // a failover that loses what the guards have seen also loses the views of step 1
		err = r.briefly(ctx, nil, p.guards...)
	}
	if err == nil {
		err = r.rename(ctx, p)
	}
	if err != nil {
		return errors.Join(err, r.sweep(ctx, nil))
	}
	if err := r.finish(ctx, s); err != nil {
		return err
	}
	return r.briefly(ctx, p.then)
}

// stage does step 1.
func (r *Registry) stage(ctx context.Context, p *publication, s *swap) error {
	schema, err := r.Schema(ctx)
	if err != nil {
		return err
	}
	if err := r.sweep(ctx, nil); err != nil {
		return err
	}
	for i, v := range p.stale {
		query := v.SQL
		if with := v.Reads(p.stale[:i]); len(with) > 0 {
			query, s.Bound = plain.Bind(sqldialect.MySQL, schema, with, v), append(s.Bound, v.Name)
		}
		if _, err := r.DB.ExecContext(ctx, replaceView(newPrefix+v.Name, p.found[v.Name], query)); err != nil {
			return wrongSQL(v.Name, err)
		}
	}
	if p.to.Version != 0 && len(p.locks) > 0 {
		if err := r.checkDependents(ctx, schema, p); err != nil {
			return err
		}
	}
	_, err = r.DB.ExecContext(ctx, replaceView(nextSwap, object{security: "INVOKER"}, fmt.Sprintf("SELECT X'%x' AS swap", toJSON(s))))
	return err
}

func replaceView(name string, like object, query string) string {
	security := ""
	if like.security != "" {
		security = "SQL SECURITY " + like.security + " "
	}
	return "CREATE OR REPLACE " + security + "VIEW " + sqldialect.MySQL.Quote(name) + " AS " + query
}

// checkDependents returns an error if a view would no longer work after the swap. It sees the views for
// which the user has the privilege SHOW VIEW.
func (r *Registry) checkDependents(ctx context.Context, schema string, p *publication) error {
	type dependent struct {
		schema string
		sqlView
	}
	var all []dependent
	err := r.each(ctx, `SELECT table_schema, table_name, view_definition FROM information_schema.views
		WHERE table_schema <> 'sys' AND locate(database(), view_definition) > 0 ORDER BY 1, 2`, func(rows *sql.Rows) error {
		var d dependent
		err := rows.Scan(&d.schema, &d.Name, &d.SQL)
		all = append(all, d)
		return err
	})
	if err != nil {
		return err
	}
	// MySQL 9 writes the schema even before an alias, and a WITH clause has none.
	qualifiedColumn := regexp.MustCompile(regexp.QuoteMeta(sqldialect.MySQL.Quote(schema)) + "\\.(`[^`]+`\\.`)")
	for _, d := range all {
		reads := func(name string) bool {
			return strings.Contains(d.SQL, sqldialect.MySQL.Quote(schema)+"."+sqldialect.MySQL.Quote(name))
		}
		i := slices.IndexFunc(p.locks, reads)
		if i < 0 || d.schema == schema && slices.Contains(namesOf(p.old), d.Name) {
			continue
		}
		if name, own := strings.CutPrefix(d.Name, newPrefix); own && d.schema == schema {
			return wrongSQL(name, fmt.Errorf("it reads %s, which the file does not define before it", p.locks[i]))
		}
		if _, err := plain.Probe(ctx, r.DB, d.SQL); err != nil { // it is broken already, or this user can't tell
			continue
		}
		what := fmt.Sprintf("the view %q", d.schema+"."+d.Name)
		if i := slices.IndexFunc(p.gone, reads); i >= 0 {
			return needed(what, "it reads "+p.gone[i])
		}
		d.SQL = qualifiedColumn.ReplaceAllString(d.SQL, "$1")
		if _, err := plain.Probe(ctx, r.DB, plain.Bind(sqldialect.MySQL, schema, d.Reads(p.stale), d.sqlView)); is(err, noColumn) {
			return needed(what, err)
		}
	}
	return context.Cause(ctx)
}

// rename does step 2.
func (r *Registry) rename(ctx context.Context, p *publication) error {
	var used, staged []sqlviews.Rename
	for _, name := range p.locks {
		used = append(used, sqlviews.Rename{From: name, To: oldPrefix + name})
	}
	for _, v := range p.stale {
		staged = append(staged, sqlviews.Rename{From: newPrefix + v.Name, To: v.Name})
	}
	return sqlviews.Swap(ctx, r.DB, used, append(staged, sqlviews.Rename{From: nextSwap, To: swapPrefix + p.to.Sink}))
}

// finish does step 3.
func (r *Registry) finish(ctx context.Context, s swap) error {
	all, err := r.stored(ctx)
	if err != nil {
		return err
	}
	var recorded []sqlviews.Guard
	if s.correct(all) {
		const hasView = "EXISTS (SELECT 1 FROM information_schema.views WHERE table_schema = database() AND table_name = '%s')"
		swapped := sqlviews.Guard(fmt.Sprintf(hasView, swapPrefix+s.Sink))
		recorded = append(recorded, "NOT "+hasVersion(s.Sink, s.Version, fmt.Sprint("shown_at < ", s.At)))
		if err := r.execute(ctx, r.record(s.Sink, s.Version, s.Show, s.At), swapped); err != nil {
			return err
		}
		found, err := r.objects(ctx, s.Bound)
		if err != nil {
			return err
		}
		var statements []string
		for _, v := range viewsOf(s.Show) {
			if slices.Contains(s.Bound, v.Name) {
				statements = append(statements, replaceView(v.Name, found[v.Name], v.SQL))
			}
		}
		if err := r.briefly(ctx, statements, recorded...); err != nil {
			return r.inUse(ctx, err, s.Bound)
		}
	}
	return r.sweep(ctx, recorded, swapPrefix+s.Sink)
}

// sweep drops the views that no reader uses, from before and after a swap, and some more.
func (r *Registry) sweep(ctx context.Context, guards []sqlviews.Guard, more ...string) error {
	names, err := r.viewsNamed(ctx, newPrefix, oldPrefix, nextSwap)
	if names = append(names, more...); err != nil || len(names) == 0 {
		return err
	}
	return r.briefly(ctx, []string{"DROP VIEW IF EXISTS " + sqldialect.MySQL.List(names...)}, guards...)
}

// viewsNamed returns the views whose names have one of these prefixes.
func (r *Registry) viewsNamed(ctx context.Context, prefixes ...string) (names []string, err error) {
	err = r.each(ctx, "SELECT table_name FROM information_schema.views WHERE table_schema = database() AND table_name LIKE 'waltz%'", func(rows *sql.Rows) error {
		var name string
		err := rows.Scan(&name)
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			names = append(names, name)
		}
		return err
	})
	return names, err
}

// swaps returns the swaps that are not finished.
func (r *Registry) swaps(ctx context.Context) ([]swap, error) {
	if r.Dialect != sqldialect.MySQL {
		return nil, nil
	}
	names, err := r.viewsNamed(ctx, swapPrefix)
	if err != nil {
		return nil, err
	}
	var all []swap
	for _, name := range names {
		var text []byte
		var s swap
		err := r.DB.QueryRowContext(ctx, "SELECT swap FROM "+sqldialect.MySQL.Quote(name)).Scan(&text)
		if is(err, noTable) { // it was finished a moment ago
			continue
		}
		if err == nil {
			err = json.Unmarshal(text, &s)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		all = append(all, s)
	}
	return all, nil
}

// correct changes the rows of the registry to what readers see. It reports false if a later publication
// has outdated the swap.
func (s swap) correct(all []Version) bool {
	if slices.ContainsFunc(all, func(v Version) bool { return v.Sink == s.Sink && v.ShownAt.UnixMilli() > s.At }) {
		return false
	}
	for i := range all {
		v := &all[i]
		if v.Sink != s.Sink {
			continue
		}
		if v.Shown = v.Version == s.Version; v.Shown {
			v.ShownAt, v.show, v.unfinished = time.UnixMilli(s.At).UTC(), s.Show, true
		}
	}
	return true
}

// settled finishes the swap of a sink, if there is one, and returns all versions. The caller holds the lock of
// the registry.
func (r *Registry) settled(ctx context.Context, sink string) ([]Version, error) {
	swaps, err := r.swaps(ctx)
	for _, s := range swaps {
		if s.Sink == sink {
			err = r.finish(ctx, s)
		}
	}
	if err != nil {
		return nil, err
	}
	return r.Versions(ctx)
}
