package registry

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// sqlView is an SQL view through which readers see a sink.
type sqlView = plain.View

// viewsOf returns the SQL views that the statements of [tables.Layout.Show] create. A view comes after those
// that it reads.
func viewsOf(show []string) []sqlView { return plain.Created(show) }

// Publication is the difference between the SQL views that readers see and those of a version. The first
// start, an edit, a promotion and the removal of a sink are all made with one:
//
//  1. [Registry.Plan] finds the difference, and refuses names that belong to somebody else.
//  2. [Publication.Try] lets the database check the new SQL, without a lock.
//  3. [Publication.Publish] makes the whole change in one step.
type Publication struct {
	sqlviews.Change
	registry *Registry
	to       Version   // its number is 0 if the sink is removed
	At       int64     // the new shown_at, in Unix milliseconds
	old      []sqlView // what readers see now
	views    []sqlView // what they will see
	tables   []string  // the tables that Then drops
	Upkeep   bool      // the file has not changed, and no view is missing
}

// newPrefix begins the temporary name of a new view.
const newPrefix = "waltz_new_"

func (r *Registry) publisher() sqlviews.Publisher {
	staging := sqlviews.Staging{New: newPrefix, Old: "waltz_old_", Marker: "waltz_next"}
	return sqlviews.Publisher{DB: r.DB, Dialect: r.Dialect, Staging: staging, Nested: true, Flat: r.readsStep}
}

func (r *Registry) readsStep(v sqlView) bool {
	return ivm.ParseSelect(r.Dialect, "waltz_", v.SQL).Step != ""
}

// textList returns names of a sink as texts in SQL. They have no quotes.
func textList(names []string) string { return "'" + strings.Join(names, "', '") + "'" }

// Plan returns what must change so that readers see a version. A sink owns the SQL views of the version
// that is shown, and nothing else.
func (r *Registry) Plan(ctx context.Context, all []Version, to Version) (*Publication, error) {
	shown := ShownOf(all, to.Sink)
	p := &Publication{registry: r, to: keepingDescriptors(all, to), At: time.Now().UnixMilli(), old: viewsOf(shown.show), views: viewsOf(to.show)}
	for _, v := range all { // later than all others, even if a clock is wrong: Before depends on the order
		p.At = max(p.At, v.ShownAt.UnixMilli()+1)
	}
	if err := unclaimed(all, to.Sink, p.views); err != nil {
		return nil, err
	}
	change, err := r.publisher().Compare(ctx, sqlviews.Names(p.old), p.views, func(v sqlView, o sqlviews.Object) bool {
		return slices.Contains(p.old, v) && !o.NeedsRenewal(v)
	})
	if taken, is := errors.AsType[*sqlviews.TakenError](err); is {
		return nil, foreignName(taken.Name)
	}
	if err != nil {
		return nil, err
	}
	p.Change = *change
	p.Version = to.Version
	p.Force = to.Version == 0
	p.AnyType = to.copied // the source decides the types
	if shown.Version != 0 {
		p.Guards = append(p.Guards, shown.samePublication())
	}
	edited := func(v sqlView) bool {
		return !p.Found[v.Name].View || !slices.Contains(p.old, v) && !slices.Contains(to.Tables, v.Name)
	}
	p.Upkeep = shown.Version == to.Version && len(p.Gone) == 0 && !slices.ContainsFunc(p.views, edited)
	created := slices.DeleteFunc(slices.Clone(to.private), func(name string) bool { return p.Found[name].View })
	p.Then = append(p.Then, sqlviews.Restrict(r.Dialect, created...)...)
	p.planSnapshots(shown)
	p.planReaders(shown)
	return p, p.planProgress(ctx, all)
}

// planSnapshots finds the views that read a table or a step. The first version of a sink over a log needs no
// check of snapshots, because readers see it from its beginning.
func (p *Publication) planSnapshots(shown Version) {
	if shown.Version == 0 && !p.to.copied {
		return
	}
	for _, v := range p.views {
		if slices.Contains(p.to.Tables, v.Name) || p.registry.readsStep(v) || selectsClock.MatchString(v.SQL) {
			p.Direct = append(p.Direct, v.Name)
		}
	}
}

var selectsClock = regexp.MustCompile(`^SELECT .now. FROM .waltz_\w+.$`)

// unclaimed returns an error if a sink wants a new name that a version of another sink has.
func unclaimed(all []Version, sink string, views []sqlView) error {
	wanted, owned := sqlviews.Names(views), sqlviews.Names(viewsOf(ShownOf(all, sink).show))
	for _, v := range all {
		for _, name := range sqlviews.Names(viewsOf(v.show)) {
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

// Publish makes the change. Readers see either all of it or nothing, also if the process dies. If they
// are in its way, the error is an [*InUseError]. The caller holds the lock of the registry.
func (p *Publication) Publish(ctx context.Context) error {
	s := swap{Sink: p.to.Sink, Version: p.to.Version, Show: p.to.show, At: p.At, Bound: sqlviews.Names(p.registry.publisher().Bound(&p.Change))}
	p.Marker = s.marker()
	if p.Within != nil && p.registry.Dialect == sqldialect.MySQL {
		p.guardNewTables()
	}
	p.registry.record(&p.Change, s)
	err := p.registry.publisher().Publish(ctx, &p.Change)
	return p.registry.InUse(ctx, withDependents(err), slices.Concat(p.Locks, p.tables))
}

// guardNewTables makes the views of new tables and steps fail until [sqlviews.Change.Within] is committed.
// The others show the old state until then.
func (p *Publication) guardNewTables() {
	step := func(v sqlView) string { return ivm.ParseSelect(sqldialect.MySQL, "waltz_", v.SQL).Step }
	old := xslices.Map(p.old, step)
	guard := viewstate.FailWhileBehind(viewstate.View{Name: p.to.Sink, Version: p.to.Version})
	for i, v := range p.Stale {
		kept := step(v) != "" && slices.Contains(old, step(v))
		if !kept && slices.Contains(p.Direct, v.Name) || v.Name == progressView(p.to.Sink) {
			p.Stale[i].SQL = plain.Guarded(sqldialect.MySQL, v.SQL, guard, "waltz_catch_up")
		}
	}
}

// Postpone only stores the SQL views, for a version that readers don't see.
func (p *Publication) Postpone(ctx context.Context) error {
	return sqlviews.Execute(ctx, p.registry.DB, []string{p.registry.storeShow(p.to.Sink, p.to.Version, p.to.show)})
}

// record adds the statements to a change that store what readers see.
func (r *Registry) record(c *sqlviews.Change, s swap) {
	c.Record = []string{
		r.storeShow(s.Sink, s.Version, s.Show),
		fmt.Sprintf("UPDATE waltz_sinks SET shown_at = CASE WHEN version = %d THEN %d ELSE shown_at END, shown = CASE WHEN version = %[1]d THEN 1 ELSE 0 END WHERE name = '%[3]s'", s.Version, s.At, s.Sink),
	}
	c.Recorded = []sqlviews.Guard{"NOT " + hasVersion(s.Sink, s.Version, fmt.Sprint("shown_at < ", s.At))}
}

func (r *Registry) storeShow(sink string, version int, show []string) string {
	return fmt.Sprintf("UPDATE waltz_sinks SET show_sql = %s WHERE name = '%s' AND version = %d", r.asJSON(show), sink, version)
}

// Edit returns the publication of a layout's version, or nil if the registry and the SQL views are up to date.
func (r *Registry) Edit(ctx context.Context, all []Version, l tables.Layout) (*Publication, error) {
	v, err := Pick(all, l.Sink.Name, l.Sink.Version, "")
	if err != nil {
		return nil, err
	}
	shown, same := ShownOf(all, v.Sink), slices.Equal(v.show, keepingDescriptors(all, VersionOf(l)).show)
	if same && !v.Shown && shown.Version != 0 {
		return nil, nil
	}
	p, err := r.Plan(ctx, all, VersionOf(l))
	if err != nil || same && v.Shown && !v.unfinished && len(p.Stale) == 0 {
		return nil, err
	}
	p.Force = l.Untried
	return p, nil
}

// Show makes readers see a version, with the SQL views that it had last.
func (r *Registry) Show(ctx context.Context, sink string, version int) error {
	return r.WithVersion(ctx, sink, version, func(ctx context.Context, all []Version, v Version) error {
		p, err := r.Plan(ctx, all, v)
		if err != nil {
			return err
		}
		if err := p.try(ctx, nil, p.toTry(ctx)); err != nil {
			return err
		}
		return p.Publish(ctx)
	})
}

// hasVersion is true if the registry has a version whose row meets a condition. With such guards, a change
// checks that no failover has lost the changes before it.
func hasVersion(sink string, version int, condition string) sqlviews.Guard {
	return sqlviews.Guard(fmt.Sprintf("EXISTS (SELECT 1 FROM waltz_sinks WHERE name = '%s' AND version = %d AND %s)", sink, version, condition))
}

// samePublication is true while the registry has the last publication of a version.
func (v *Version) samePublication() sqlviews.Guard {
	return hasVersion(v.Sink, v.Version, fmt.Sprint("shown_at = ", max(v.ShownAt.UnixMilli(), 0)))
}

// SamePlan returns a guard that is true while a version has the plan that it has now.
func SamePlan(ctx context.Context, c sqltable.Conn, l tables.Layout) (sqlviews.Guard, error) {
	fingerprint, err := tables.ReadFingerprint(ctx, c, l.Sink.Name, l.Sink.Version)
	return hasVersion(l.Sink.Name, l.Sink.Version, "fingerprint = "+l.Dialect.QuoteText(fingerprint)), err
}

// A gateway does not read through the SQL views. It reads the tables behind them, whose names change with each version
// and with each edit of a materialized view. PostgreSQL grants by table, so a publication passes that privilege on.

// planReaders lets the users who read the tables of the shown version read their successors.
func (p *Publication) planReaders(shown Version) {
	if p.registry.Dialect != sqldialect.PostgreSQL || len(p.Stale) == 0 || len(shown.Tables) == 0 {
		return
	}
	old := append(shown.TableNames(), viewstate.SinksTable)
	store := p.to.Store(p.registry.Dialect)
	names := strings.NewReplacer("{old}", textList(old), "{new}", textList(p.to.TableNames()), "{views}", textList(sqlviews.Names(p.views)),
		"{prefix}", store.StepPrefix(), "{state}", textList(store.StateTables()))
	p.Then = append(p.Then, names.Replace(passOnTables))
}

// passOnTables finds the users who may read the registry and all old tables. Each gets the tables with the state of the materialized
// views, and those behind the SQL views that it may read. So a new table or view still needs a grant.
const passOnTables = `DO $$
DECLARE
  old oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{old}]) AS n);
  tables oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{new}]) AS n);
  views oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{views}]) AS n);
  state oid[] := ARRAY(SELECT to_regclass(quote_ident(n)) FROM unnest(ARRAY[{state}]) AS n);
  who name;
  what regclass;
BEGIN
  FOR who IN
    SELECT DISTINCT CASE a.grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(a.grantee) END
    FROM pg_class, aclexplode(relacl) AS a WHERE oid = ANY (old) AND a.privilege_type = 'SELECT'
  LOOP
    CONTINUE WHEN EXISTS (SELECT FROM unnest(old) AS o WHERE NOT has_table_privilege(who, o, 'SELECT'));
    FOR what IN
      SELECT oid FROM pg_class WHERE relkind IN ('r', 'p') AND pg_has_role(relowner, 'USAGE') AND (oid = ANY (state) OR oid IN (
        SELECT d.refobjid FROM pg_rewrite AS w JOIN pg_depend AS d ON d.classid = 'pg_rewrite'::regclass AND d.objid = w.oid
        JOIN pg_class AS t ON d.refclassid = 'pg_class'::regclass AND t.oid = d.refobjid
        WHERE w.ev_class = ANY (views) AND has_table_privilege(who, w.ev_class, 'SELECT') AND (starts_with(t.relname, '{prefix}') OR t.oid = ANY (tables))))
    LOOP
      CONTINUE WHEN has_table_privilege(who, what, 'SELECT');
      EXECUTE format('GRANT SELECT ON %s TO %I', what, who);
    END LOOP;
  END LOOP;
END $$`

// Adapted returns [sqlviews.Publisher.Adapted] for some views.
func (r *Registry) Adapted(ctx context.Context, views []sqlView) ([]string, error) {
	return r.publisher().Adapted(ctx, sqlviews.Names(views))
}
