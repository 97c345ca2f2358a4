package sqlviews

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// View is an SQL view with its query.
type View = plain.View

// Names returns the names of some views.
func Names(views []View) []string {
	return xslices.Map(views, func(v View) string { return v.Name })
}

// Publisher changes the views of one owner: a sink, a service's reports, or its fixed names. The owner
// keeps its own record of the views, and holds the lock of the migrations during a change.
type Publisher struct {
	DB      *sql.DB
	Dialect sqldialect.Dialect
	Staging Staging
	Nested  bool // a view may read the owner's other views
	// Flat reports that a view reads no other one, although its columns may have their names. It may be nil.
	Flat func(View) bool
}

// Object is a table, a view, or anything else that takes such a name.
type Object struct {
	View         bool
	OtherDefiner bool   // MySQL: the view has another user's privileges, and breaks when that user is dropped
	security     string // MySQL: DEFINER or INVOKER
	definition   string // MySQL: the query in the catalog, if this user may see it
}

var findObjects = [3]string{
	`SELECT value, s.type = 'view', 0, '', '' FROM json_each(json_array(%s)) JOIN sqlite_schema AS s ON lower(name) = lower(value) AND s.type <> 'trigger'`,
	`SELECT name, relkind = 'v', false, '', '' FROM unnest(ARRAY[%s]) AS name JOIN pg_class ON oid = to_regclass(quote_ident(name))`,
	`SELECT table_name, 0, 0, '', '' FROM information_schema.tables WHERE table_schema = database() AND table_name IN (%[1]s) AND table_type <> 'VIEW'
	 UNION ALL SELECT table_name, 1, security_type = 'DEFINER' AND definer <> current_user(), security_type, coalesce(view_definition, '')
	 FROM information_schema.views WHERE table_schema = database() AND table_name IN (%[1]s)`,
}

// Objects returns what the database has under some names.
func (p Publisher) Objects(ctx context.Context, names []string) (map[string]Object, error) {
	found := map[string]Object{}
	for some := range slices.Chunk(names, 100) { // SQLite limits the arguments of a function
		query := fmt.Sprintf(findObjects[p.Dialect], xslices.Join(some, ", ", p.Dialect.QuoteText))
		var name string
		var o Object
		err := sqltable.Each(ctx, sqltable.Standard(p.DB), query, nil, []any{&name, &o.View, &o.OtherDefiner, &o.security, &o.definition}, func() { found[name] = o })
		if err != nil {
			return nil, fmt.Errorf("look at the tables: %w", err)
		}
	}
	return found, nil
}

// Change is the difference between the views that readers see and the views that they should see.
// [Publisher.Compare] sets the first group of fields, and the owner sets the others.
type Change struct {
	Own   []string          // all views of the owner, before and after the change
	Found map[string]Object // what the database has under these names
	Stale []View            // to be created or replaced, each after the views that it reads
	Gone  []string          // to be dropped, each before the views that it reads
	Locks []string          // the stale and gone views that exist; the change waits for their readers

	Guards    []Guard  // what the change relies on
	Record    []string // statements that update the owner's record, in one transaction
	Then      []string // statements that follow, in the same transaction where the database can do that
	Force     bool     // readers' own views may break; PostgreSQL never allows that
	Followers []string // views that may break, because the owner updates them afterwards
	AnyType   bool     // PostgreSQL: readers' views outlast any change of a type, and not only one to a related type
	Version   int      // PostgreSQL: a view gets the comments of the table NAME__vVERSION, if that exists

	// Within is a transaction that writes rows which readers must see together with the change. It may be nil.
	// It may be long, so it begins only after a dry run has found no reader and no reader's view in the way.
	// MySQL swaps the views just before its commit, so there the new views must fail without those rows.
	Within Transaction `json:"-"`

	// Direct has the views that Waltz has written to read one table each. They fail in an older snapshot.
	Direct []string

	// Only MySQL uses these fields. See [Staging] for its steps.
	Claim    []string // statements that record the change as pending
	Unclaim  []string // statements that undo Claim if readers prevent the swap
	Marker   View     // optional: a marker that stays after a crash, until [Publisher.Finish]
	Recorded []Guard  // true after Record; only then is the marker dropped
	InPlace  bool     // without the privileges for a swap, the views may change one by one
}

// Transaction calls publish as the last step of a transaction, and commits if that succeeds.
type Transaction func(ctx context.Context, publish func(sqltable.Conn) error) error

// Compare returns the change from the views that the owner has to the views that it wants. In both
// lists, a view comes after the views that it reads. current reports whether an existing view can stay.
// If a wanted name belongs to somebody else, the error is a [*TakenError].
func (p Publisher) Compare(ctx context.Context, owned []string, wanted []View, current func(View, Object) bool) (*Change, error) {
	names := Names(wanted)
	c := &Change{Own: slices.Concat(owned, names)}
	var err error
	if c.Found, err = p.Objects(ctx, c.Own); err != nil {
		return nil, err
	}
	for _, name := range slices.Backward(owned) {
		if c.Found[name].View && !slices.Contains(names, name) {
			c.Gone = append(c.Gone, name)
		}
	}
	changed := slices.Clone(c.Gone)
	for _, v := range wanted {
		o, exists := c.Found[v.Name]
		if exists && (!o.View || !slices.Contains(owned, v.Name)) {
			return nil, &TakenError{v.Name}
		}
		follows := p.Nested && slices.ContainsFunc(changed, v.Mentions) && (p.Flat == nil || !p.Flat(v))
		if !exists || !current(v, o) || o.StandsIn(v) || follows {
			c.Stale = append(c.Stale, v)
			changed = append(changed, v.Name)
		}
	}
	c.Locks = slices.DeleteFunc(changed, func(name string) bool { return !c.Found[name].View })
	return c, nil
}

// Publish makes a change. Readers see all of it or nothing, also if the process dies. Privileges and
// readers' own views stay. Expected errors are [ErrInUse], [ErrNeeded] and [ErrChanged].
func (p Publisher) Publish(ctx context.Context, c *Change) error {
	if err := p.refuseOldSnapshots(ctx, c); err != nil {
		return err
	}
	switch p.Dialect {
	case sqldialect.PostgreSQL:
		p.pinChecks(c)
		return publishPostgreSQL(ctx, p.DB, c)
	case sqldialect.MySQL:
		return p.publishMySQL(ctx, c)
	}
	publish := func(tx sqltable.Conn) error { return p.publishSQLite(ctx, tx, c) }
	if c.Within == nil {
		return sqltable.InTransaction(ctx, p.DB, publish)
	}
	undo := errors.New("dry run")
	if err := sqltable.InTransaction(ctx, p.DB, func(tx sqltable.Conn) error { return cmp.Or(publish(tx), undo) }); !errors.Is(err, undo) {
		return err
	}
	return c.Within(ctx, publish)
}

// breaks returns the [ErrNeeded] that refuses a change, because it would break a reader's view.
func breaks(view string, cause any) error { return Needed(fmt.Sprintf("the view %q", view), cause) }

func dropViews(d sqldialect.Dialect, names ...string) string {
	return "DROP VIEW IF EXISTS " + d.List(names...)
}
