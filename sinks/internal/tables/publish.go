package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// sqlView is an SQL view through which readers see a sink.
type sqlView = plain.View

// viewsOf returns the SQL views that the statements of [Layout.Show] create. A view comes after those
// that it reads.
func viewsOf(show []string) []sqlView { return plain.Created(show) }

// publication is the difference between the SQL views that readers see and those of a version. The first
// start, an edit, a promotion and the removal of a sink are all made with one:
//
//  1. [Registry.plan] finds the difference, and refuses names that belong to somebody else.
//  2. [Registry.try] lets the database check the new SQL, without a lock.
//  3. [Registry.publish] makes the whole change in one step.
type publication struct {
	sqlviews.Change
	to     Version   // its number is 0 if the sink is removed
	at     int64     // the new shown_at
	old    []sqlView // what readers see now
	views  []sqlView // what they will see
	tables []string  // the tables that Then drops
	upkeep bool      // the file has not changed, and no view is missing
}

// newPrefix begins the temporary name of a new view.
const newPrefix = "waltz_new_"

func (r *Registry) publisher() sqlviews.Publisher {
	staging := sqlviews.Staging{New: newPrefix, Old: "waltz_old_", Marker: "waltz_next"}
	return sqlviews.Publisher{DB: r.DB, Dialect: r.Dialect, Staging: staging, Nested: true}
}

// textList returns names of a sink as texts in SQL. They have no quotes.
func textList(names []string) string { return "'" + strings.Join(names, "', '") + "'" }

// plan returns what must change so that readers see a version. A sink owns the SQL views of the version
// that is shown, and nothing else.
func (r *Registry) plan(ctx context.Context, all []Version, to Version) (*publication, error) {
	shown := shownOf(all, to.Sink)
	p := &publication{to: to, at: time.Now().UnixMilli(), old: viewsOf(shown.show), views: viewsOf(to.show)}
	for _, v := range all { // later than all others, even if a clock is wrong: Before depends on the order
		p.at = max(p.at, v.ShownAt.UnixMilli()+1)
	}
	if err := unclaimed(all, to.Sink, p.views); err != nil {
		return nil, err
	}
	change, err := r.publisher().Compare(ctx, sqlviews.Names(p.old), p.views, func(v sqlView, o sqlviews.Object) bool {
		return slices.Contains(p.old, v) && !o.OtherDefiner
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
	if shown.Version != 0 {
		p.Guards = append(p.Guards, shown.samePublication())
	}
	edited := func(v sqlView) bool {
		return !p.Found[v.Name].View || !slices.Contains(p.old, v) && !slices.Contains(to.Tables, v.Name)
	}
	p.upkeep = shown.Version == to.Version && len(p.Gone) == 0 && !slices.ContainsFunc(p.views, edited)
	r.planReaders(p, shown)
	return p, r.planProgress(ctx, p, all)
}

// unclaimed returns an error if a sink wants a new name that a version of another sink has.
func unclaimed(all []Version, sink string, views []sqlView) error {
	wanted, owned := sqlviews.Names(views), sqlviews.Names(viewsOf(shownOf(all, sink).show))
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

// publish makes the change. Readers see either all of it or nothing, also if the process dies. If they
// are in its way, the error is an [*InUseError]. The caller holds the lock of the registry.
func (r *Registry) publish(ctx context.Context, p *publication) error {
	s := swap{Sink: p.to.Sink, Version: p.to.Version, Show: p.to.show, At: p.at, Bound: sqlviews.Names(r.publisher().Bound(&p.Change))}
	p.Marker = s.marker()
	r.record(&p.Change, s)
	err := r.publisher().Publish(ctx, &p.Change)
	return r.inUse(ctx, withDependents(err), slices.Concat(p.Locks, p.tables))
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
