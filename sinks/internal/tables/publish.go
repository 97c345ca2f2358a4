package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// sqlView is an SQL view through which readers see a sink.
type sqlView = plain.View

// viewsOf returns the SQL views that the statements of [Layout.Show] create. A view comes after those
// that it reads.
func viewsOf(show []string) []sqlView { return plain.Created(show) }

func namesOf(views []sqlView) []string {
	names := make([]string, len(views))
	for i, v := range views {
		names[i] = v.Name
	}
	return names
}

// publication is the difference between the SQL views that readers see and those of a version. The first
// start, an edit, a promotion and the removal of a sink are all made with one:
//
//  1. [Registry.plan] finds the difference, and refuses names that belong to somebody else.
//  2. [Registry.try] lets the database check the new SQL, without a lock.
//  3. [Registry.publish] makes the whole change in one step.
type publication struct {
	to      Version           // its number is 0 if the sink is removed
	at      int64             // the new shown_at
	old     []sqlView         // what readers see now
	views   []sqlView         // what they will see
	stale   []sqlView         // those of views that must be created or replaced
	gone    []string          // views that must be dropped, each before those that it reads
	found   map[string]object // what the database has under all these names
	locks   []string          // the stale and gone views that exist, for whose readers the change must wait
	tables  []string          // those that then drops
	guards  []sqlviews.Guard  // what it relies on
	then    []string          // statements that follow, in the same transaction where the database can do that
	upkeep  bool              // the file has not changed, and no view is missing
	untried bool              // see [Layout.Untried]
}

// object is a table, a view, or something else that takes such a name.
type object struct {
	view     bool
	borrowed bool   // MySQL: it is read with the privileges of another user, and breaks when that user is dropped
	security string // MySQL: DEFINER or INVOKER
}

var findObjects = [3]string{
	`SELECT lower(name), type = 'view', 0, '' FROM sqlite_schema WHERE lower(name) IN (%s) AND type <> 'trigger'`,
	`SELECT name, relkind = 'v', false, '' FROM unnest(ARRAY[%s]) AS name JOIN pg_class ON oid = to_regclass(quote_ident(name))`,
	`SELECT table_name, 0, 0, '' FROM information_schema.tables WHERE table_schema = database() AND table_name IN (%[1]s) AND table_type <> 'VIEW'
	 UNION ALL SELECT table_name, 1, security_type = 'DEFINER' AND definer <> current_user(), security_type
	 FROM information_schema.views WHERE table_schema = database() AND table_name IN (%[1]s)`,
}

// objects returns what the database has under some names.
func (r *Registry) objects(ctx context.Context, names []string) (map[string]object, error) {
	found := map[string]object{}
	err := r.each(ctx, fmt.Sprintf(findObjects[r.Dialect], textList(names)), func(rows *sql.Rows) error {
		var name string
		var o object
		err := rows.Scan(&name, &o.view, &o.borrowed, &o.security)
		found[name] = o
		return err
	})
	return found, err
}

// textList returns names of a sink as texts in SQL. They have no quotes.
func textList(names []string) string { return "'" + strings.Join(names, "', '") + "'" }

// plan returns what must change so that readers see a version. A sink owns the SQL views of the version
// that is shown, and nothing else.
func (r *Registry) plan(ctx context.Context, all []Version, to Version) (*publication, error) {
	shown := shownOf(all, to.Sink)
	p := &publication{to: to, at: time.Now().UnixMilli(), old: viewsOf(shown.show), views: viewsOf(to.show), upkeep: shown.Version == to.Version}
	for _, v := range all { // later than all others, even if a clock is wrong: Before depends on the order
		p.at = max(p.at, v.ShownAt.UnixMilli()+1)
	}
	if shown.Version != 0 {
		p.guards = append(p.guards, shown.samePublication())
	}
	err := unclaimed(all, to.Sink, p.views)
	if err != nil {
		return nil, err
	}
	owned, wanted := namesOf(p.old), namesOf(p.views)
	if p.found, err = r.objects(ctx, slices.Concat(owned, wanted)); err != nil {
		return nil, err
	}
	for _, name := range slices.Backward(owned) {
		if p.found[name].view && !slices.Contains(wanted, name) {
			p.gone, p.upkeep = append(p.gone, name), false
		}
	}
	changed := slices.Clone(p.gone)
	for _, v := range p.views {
		o, exists := p.found[v.Name]
		if exists && (!o.view || !slices.Contains(owned, v.Name)) {
			return nil, foreignName(v.Name)
		}
		same := slices.Contains(p.old, v)
		if !exists || !same && !slices.Contains(to.Tables, v.Name) {
			p.upkeep = false
		}
		if !exists || !same || o.borrowed || slices.ContainsFunc(changed, v.Mentions) {
			p.stale, changed = append(p.stale, v), append(changed, v.Name)
		}
	}
	p.locks = slices.DeleteFunc(changed, func(name string) bool { return !p.found[name].view })
	r.planReaders(p, shown)
	return p, r.planProgress(ctx, p, all)
}

// unclaimed returns an error if a sink wants a new name that a version of another sink has.
func unclaimed(all []Version, sink string, views []sqlView) error {
	wanted, owned := namesOf(views), namesOf(viewsOf(shownOf(all, sink).show))
	for _, v := range all {
		for _, name := range namesOf(viewsOf(v.show)) {
			if v.Sink != sink && slices.Contains(wanted, name) && !slices.Contains(owned, name) {
				return fmt.Errorf("SINK030 the name %s belongs to sink %s: choose another one, or remove that sink with waltz sink drop --all", name, v.Sink)
			}
		}
	}
	return nil
}

func foreignName(name string) error {
	return fmt.Errorf("SINK030 the database already has a table or view %s that this sink has not made: choose another name, or drop it", name)
}

// errNeeded means that a reader's own view would no longer work.
var errNeeded = errors.New("change or drop that first, or keep what it reads in the file")

func needed(what string, cause any) error {
	return fmt.Errorf("nothing was changed, because %s would no longer work (%s): %w", what, cause, errNeeded)
}

// publish makes the change. Readers see either all of it or nothing, also if the process dies. If they
// are in its way, the error is an [*InUseError]. The caller holds the lock of the registry.
func (r *Registry) publish(ctx context.Context, p *publication) error {
	var err error
	switch r.Dialect {
	case sqldialect.SQLite:
		err = r.publishSQLite(ctx, p)
	case sqldialect.PostgreSQL:
		err = r.publishPostgreSQL(ctx, p)
	case sqldialect.MySQL:
		err = r.publishMySQL(ctx, p)
	}
	return r.inUse(ctx, err, slices.Concat(p.locks, p.tables))
}

// record returns the statements that note what readers see.
func (r *Registry) record(sink string, version int, show []string, at int64) []string {
	return []string{
		r.storeShow(sink, version, show),
		fmt.Sprintf("UPDATE waltz_sinks SET shown_at = CASE WHEN version = %d THEN %d ELSE shown_at END, shown = CASE WHEN version = %[1]d THEN 1 ELSE 0 END WHERE name = '%[3]s'", version, at, sink),
	}
}

func (r *Registry) storeShow(sink string, version int, show []string) string {
	return fmt.Sprintf("UPDATE waltz_sinks SET show_sql = %s WHERE name = '%s' AND version = %d", r.asJSON(show), sink, version)
}
