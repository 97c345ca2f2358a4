package fixednames

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
)

// Names are the fixed names of one service.
type Names struct {
	DB      *sql.DB // the database that the service's options name
	Dialect sqldialect.Dialect
	Service string
}

// Source is a version whose tables get the names.
type Source struct {
	DB      *sql.DB // its schema, database or file
	Version int
	Prefix  string
	OwnSQL  bool // it may write tables that it has not declared
	// Fenced means that a fence in the log names this version, or that the version with the names has no
	// instance. Only then does it take the names from a higher one.
	Fenced bool
	// Begin means that a version without a prefix may take the names of the first database's tables.
	Begin bool
	// Keep means that the names are only brought up to date, if the version has them already.
	Keep bool
}

// nameBytesMax is the longest name that PostgreSQL keeps.
const nameBytesMax = 63

// change is the difference between the names that readers see and those of a version.
type change struct {
	version int // 0: the names are removed
	was     []viewstate.Name
	names   []string        // all that the service will have
	views   []sqlviews.View // the same without a link
	link    link            // only on SQLite
	renewal bool            // the names are up to date, and only need [sqlviews.Publisher.Renew]
}

func namesOf(rows []viewstate.Name) []string {
	return xslices.Map(rows, func(r viewstate.Name) string { return r.Name })
}

// Show gives the names to a version, and reports whether that has changed anything. It does nothing if
// a higher version keeps them. If readers are in the way, the error is a [sqlviews.ErrInUse].
func (n Names) Show(ctx context.Context, from Source) (changed bool, _ error) {
	c, err := n.plan(ctx, from)
	if err != nil || c == nil {
		return false, err
	}
	err = n.locked(ctx, func(ctx context.Context) error {
		c, err := n.plan(ctx, from) // another instance may have been faster
		if err != nil || c == nil {
			return err
		}
		changed = true
		return n.apply(ctx, c)
	})
	if c.renewal && sqlviews.MayNotRenew(err) {
		err = fmt.Errorf("%w: %w", ErrNotRenewed, err)
	}
	return changed && err == nil, err
}

// ErrNotRenewed means that the names show the right version, but keep another user as their definer.
var ErrNotRenewed = errors.New("this user may not replace the views")

// Remove removes the names, if they show a version or are being switched to it.
func (n Names) Remove(ctx context.Context, version int) error {
	if has, err := n.Has(ctx, version); err != nil || !has {
		return err
	}
	return n.locked(ctx, func(ctx context.Context) error {
		own, _, err := n.rows(ctx)
		if err != nil || !shows(own, version) {
			return err
		}
		return n.apply(ctx, &change{was: own})
	})
}

// Has reports whether the names show a version, or are being switched to it.
func (n Names) Has(ctx context.Context, version int) (bool, error) {
	own, _, err := n.rows(ctx)
	return shows(own, version), err
}

func shows(rows []viewstate.Name, version int) bool {
	return slices.ContainsFunc(rows, func(r viewstate.Name) bool { return r.Shown == version || r.Pending == version })
}

func (n Names) catalog(db *sql.DB) sqlcatalog.Catalog {
	return sqlcatalog.On(sqltable.Standard(db), n.Dialect)
}

// locked calls do while no other process changes names or migrates the database.
func (n Names) locked(ctx context.Context, do func(context.Context) error) error {
	m, err := migrations.New(n.DB, migrations.Dialect(n.Dialect.ID()), migrations.Options{})
	if err != nil {
		return err
	}
	exists, err := n.catalog(n.DB).Exists(ctx, viewstate.NamesTable)
	if err == nil && !exists {
		_, err = m.Up(ctx)
	}
	if err != nil {
		return err
	}
	return m.While(ctx, do)
}

// rows returns the names of this service, and those of the others.
func (n Names) rows(ctx context.Context) (own, others []viewstate.Name, _ error) {
	if exists, err := n.catalog(n.DB).Exists(ctx, viewstate.NamesTable); err != nil || !exists {
		return nil, nil, err
	}
	all, err := viewstate.On(sqltable.Standard(n.DB), n.Dialect).Names(ctx)
	for _, r := range all {
		if r.Service == n.Service {
			own = append(own, r)
		} else {
			others = append(others, r)
		}
	}
	return own, others, err
}

// publisher returns the publisher for the first database, or for a file of SQLite.
func (n Names) publisher(db *sql.DB) sqlviews.Publisher {
	staging := sqlviews.Staging{New: "waltz_name_new_", Old: "waltz_name_old_", Marker: "waltz_name_new_marker", Numbered: true}
	return sqlviews.Publisher{DB: db, Dialect: n.Dialect, Staging: staging}
}

// keepNone makes a switch replace all views. The rows don't say which query a view has.
func keepNone(sqlviews.View, sqlviews.Object) bool { return false }

// plan returns what must change, or nil.
func (n Names) plan(ctx context.Context, from Source) (*change, error) {
	own, others, err := n.rows(ctx)
	higher := slices.ContainsFunc(own, func(r viewstate.Name) bool { return max(r.Shown, r.Pending) > from.Version })
	if err != nil || higher && !from.Fenced || from.Keep && !shows(own, from.Version) {
		return nil, err
	}
	c := &change{version: from.Version, was: own}
	current, err := n.planViews(ctx, from, c)
	if err != nil {
		return nil, err
	}
	if from.Prefix == "" {
		c.names = append(c.names, n.marker())
	}
	if n.Dialect == sqldialect.SQLite {
		if c.link, err = n.linkTo(ctx, from); err != nil {
			return nil, err
		}
		current = current && c.link.current()
		c.names = append(c.names, c.link.name())
	}
	for _, r := range others {
		if slices.Contains(c.names, r.Name) {
			return nil, fmt.Errorf("the name %s belongs to the service %q: choose another ReaderPrefix", r.Name, r.Service)
		}
	}
	if !current || !sameRows(own, c.rows(c.version, 0)) {
		return c, nil
	}
	if from.Keep { // an administrator who migrates must not take the views from the service's user
		return nil, nil
	}
	c.renewal, err = n.publisher(n.DB).NeedsRenewal(ctx, c.views)
	if err != nil || !c.renewal {
		return nil, err
	}
	return c, nil
}

// planViews adds a view for each table to a change, and reports whether all exist with the right columns.
func (n Names) planViews(ctx context.Context, from Source, c *change) (current bool, _ error) {
	// The tables are those that the database has recorded, so all programs of a version agree on them.
	services, err1 := viewstate.On(sqltable.Standard(from.DB), n.Dialect).Services(ctx)
	schema, err2 := n.catalog(from.DB).Schema(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return false, err
	}
	selectFrom := "SELECT * FROM " + n.Dialect.Quote(schema) + "."
	if n.Dialect == sqldialect.SQLite { // a reader may attach the file under any name
		selectFrom = "SELECT * FROM "
	}
	current = true
	for _, table := range services[n.Service].Relations {
		v := sqlviews.View{Name: from.Prefix + table.Name, SQL: selectFrom + n.Dialect.Quote(table.Name)}
		same, err := n.inspect(ctx, from, c, v.Name, table.Name)
		if err == nil && same && n.Dialect == sqldialect.MySQL {
			same, err = n.reads(ctx, v.Name, schema)
		}
		if err != nil {
			return false, err
		}
		current = current && same
		c.views = append(c.views, v)
		c.names = append(c.names, v.Name)
	}
	return current, nil
}

// inspect reports whether a view has the columns of its table. It returns an error if the view can't
// have its name.
func (n Names) inspect(ctx context.Context, from Source, c *change, view, table string) (same bool, _ error) {
	if len(view) > nameBytesMax {
		return false, fmt.Errorf("the name %s has more than %d bytes: choose a shorter ReaderPrefix", view, nameBytesMax)
	}
	home := n.catalog(n.DB)
	if n.Dialect == sqldialect.SQLite {
		home = n.catalog(from.DB)
	}
	exists, err := home.Exists(ctx, view)
	if err != nil || !exists {
		return false, err
	}
	if !slices.ContainsFunc(c.was, func(r viewstate.Name) bool { return r.Name == view }) {
		return false, foreign("a table or view " + view)
	}
	has, err1 := home.Columns(ctx, "", view)
	want, err2 := n.catalog(from.DB).Columns(ctx, "", table)
	return slices.Equal(n.shape(has), n.shape(want)), errors.Join(err1, err2)
}

// reads reports whether a view of MySQL reads a database, as far as this user can tell. A load that ends early
// leaves a view of constants, and a copy under another name keeps reading the original.
func (n Names) reads(ctx context.Context, view, database string) (bool, error) {
	query, err := n.catalog(n.DB).Definition(ctx, view)
	return query == "" || strings.Contains(strings.ToLower(query), strings.ToLower(n.Dialect.Quote(database))+"."), err
}

func foreign(what string) error {
	return fmt.Errorf("there is already %s that this service has not made: choose another ReaderPrefix, or remove it", what)
}

// shape returns what a view must have in common with its table. Only on PostgreSQL has a view types of
// its own. There, its columns may have another order, so that readers' views need no change.
func (n Names) shape(columns []sqlcatalog.Column) []string {
	var all []string
	for _, c := range columns {
		if n.Dialect == sqldialect.PostgreSQL {
			c.Name += " " + c.Declared
		}
		all = append(all, c.Name)
	}
	slices.Sort(all)
	return all
}

// rows returns the rows for the new names.
func (c *change) rows(shown, pending int) []viewstate.Name {
	var all []viewstate.Name
	for _, name := range c.names {
		all = append(all, viewstate.Name{Name: name, Shown: shown, Pending: pending})
	}
	return all
}

func sameRows(a, b []viewstate.Name) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(r viewstate.Name) bool {
		r.Service = ""
		return !slices.Contains(b, r)
	})
}

// pending returns the rows for the time of the switch: the old names and the new ones.
func (c *change) pending() []viewstate.Name {
	all := slices.Clone(c.was)
	for _, r := range c.rows(0, 0) {
		if !slices.ContainsFunc(all, func(was viewstate.Name) bool { return was.Name == r.Name }) {
			all = append(all, r)
		}
	}
	for i := range all {
		all[i].Pending = cmp.Or(c.version, all[i].Pending, all[i].Shown)
	}
	return all
}

// apply makes a change. The caller holds the lock.
func (n Names) apply(ctx context.Context, c *change) error {
	if c.renewal {
		return n.publisher(n.DB).Renew(ctx, c.views)
	}
	if n.Dialect == sqldialect.SQLite {
		return n.switchSQLite(ctx, c)
	}
	views, err := n.publisher(n.DB).Compare(ctx, namesOf(c.was), c.views, keepNone)
	if err != nil {
		return err
	}
	views.Claim = viewstate.SetNames(n.Dialect, n.Service, c.pending())
	views.Unclaim = viewstate.SetNames(n.Dialect, n.Service, c.was)
	views.Record = viewstate.SetNames(n.Dialect, n.Service, c.rows(c.version, 0))
	views.Then = n.grants(c)
	views.Direct = c.names
	views.Force = c.version == 0
	views.InPlace = c.version == 0
	return n.publisher(n.DB).Publish(ctx, views)
}

func (n Names) store(ctx context.Context, rows []viewstate.Name) error {
	return sqlviews.Execute(ctx, n.DB, viewstate.SetNames(n.Dialect, n.Service, rows))
}
