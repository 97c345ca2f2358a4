package sqlviews

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Staging has an owner's temporary names on MariaDB and MySQL. There, each DDL statement commits by
// itself, but one RENAME TABLE can rename many views. So a change has three steps:
//
//  1. The new views are created under temporary names. A view that reads another new view has that
//     view's SQL in a WITH clause, because the name still means the old view.
//  2. One RENAME swaps all views. It also renames a marker view, which then proves the swap.
//  3. If the marker exists, the owner's record is updated. The views of step 1 get their plain SQL,
//     and the old views and the marker are dropped.
//
// After a crash, the owner finds its [Change.Claim] and publishes again, or finds its [Change.Marker]
// and calls [Publisher.Finish]. Keep the names: a later release removes what an earlier one has left.
type Staging struct {
	New, Old string // the prefixes of a view before and after the swap
	Marker   string // the name of the marker before the swap
	Numbered bool   // a number follows the prefix, because the view's name could be too long
}

func (s Staging) name(prefix string, i int, view string) string {
	if s.Numbered {
		return fmt.Sprint(prefix, i)
	}
	return prefix + view
}

func (p Publisher) publishMySQL(ctx context.Context, c *Change) error {
	if len(c.Stale)+len(c.Gone) == 0 { // this needs no privileges for views
		if err := Execute(ctx, p.DB, c.Record, c.Guards...); err != nil {
			return err
		}
		return c.beforeCommit(ctx, func() error { return Briefly(ctx, p.DB, p.Dialect, c.Then) })
	}
	if err := p.sweep(ctx, nil); err != nil {
		return err
	}
	c.Marker = cmp.Or(c.Marker, View{Name: p.Staging.Old + "marker", SQL: "SELECT 1 AS swapped"})
	err := p.stageAndSwap(ctx, c)
	if err == nil {
		return p.Finish(ctx, c, p.Bound(c))
	}
	if c.InPlace && Denied(err) {
		statements := slices.Concat(c.Claim, replaceViews(c.Stale, c.Found))
		for _, name := range c.Gone {
			statements = append(statements, dropViews(p.Dialect, name))
		}
		err = Briefly(ctx, p.DB, p.Dialect, slices.Concat(statements, c.Record, c.Then), c.Guards...)
	}
	return errors.Join(err, p.sweep(ctx, nil))
}

// Bound returns the views of a change that get a WITH clause in step 1.
func (p Publisher) Bound(c *Change) (bound []View) {
	for i, v := range c.Stale {
		if p.Nested && !slices.Contains(c.Direct, v.Name) && len(v.Reads(c.Stale[:i])) > 0 {
			bound = append(bound, v)
		}
	}
	return bound
}

// stageAndSwap does steps 1 and 2.
func (p Publisher) stageAndSwap(ctx context.Context, c *Change) error {
	schema, err := sqlcatalog.On(sqltable.Standard(p.DB), p.Dialect).Schema(ctx)
	if err != nil {
		return err
	}
	var used, staged []rename
	for i, name := range c.Locks {
		used = append(used, rename{name, p.Staging.name(p.Staging.Old, i, name)})
	}
	if c.Within != nil {
		if err := brieflyMySQL(ctx, p.DB, drains(used)); err != nil {
			return err
		}
	}
	bound := p.Bound(c)
	for i, v := range c.Stale {
		if slices.Contains(bound, v) {
			v.SQL = plain.Bind(p.Dialect, schema, v.Reads(c.Stale[:i]), v)
		}
		name := p.Staging.name(p.Staging.New, i, v.Name)
		if err := p.stage(ctx, name, v, c.Found[v.Name]); err != nil {
			return err
		}
		staged = append(staged, rename{name, v.Name})
	}
	if err := p.checkDependents(ctx, schema, c); err != nil {
		return err
	}
	// A failover that loses the claim, or what the guards have seen, also loses the marker. Then the swap fails.
	marker := replaceView(p.Staging.Marker, "INVOKER", c.Marker.SQL)
	if err := brieflyMySQL(ctx, p.DB, append(slices.Clone(c.Claim), marker), c.Guards...); err != nil {
		return err
	}
	staged = append(staged, rename{p.Staging.Marker, c.Marker.Name})
	err = c.beforeCommit(ctx, func() error { return swap(ctx, p.DB, used, staged) })
	if errors.Is(err, ErrInUse) {
		return errors.Join(err, Execute(ctx, p.DB, c.Unclaim, viewExists(p.Staging.Marker)))
	}
	return err
}

// beforeCommit calls do just before the commit of [Change.Within], if there is one. That transaction also updates
// the owner's record, for those who read its tables without the views.
func (c *Change) beforeCommit(ctx context.Context, do func() error) error {
	if c.Within == nil {
		return do()
	}
	return c.Within(ctx, func(tx sqltable.Conn) error {
		if err := executeIn(ctx, tx, c.Record); err != nil {
			return err
		}
		return do()
	})
}

// stage creates the successor of a view under a temporary name.
func (p Publisher) stage(ctx context.Context, name string, v View, old Object) error {
	if err := brieflyMySQL(ctx, p.DB, []string{replaceView(name, old.security, v.SQL)}); err != nil {
		return WrongSQL(v.Name, err)
	}
	if !old.OtherDefiner {
		return nil
	}
	const invalidView = 1356 // also if the definer lacks a privilege
	if _, err := plain.Probe(ctx, p.DB, "SELECT * FROM "+p.Dialect.Quote(name)); Denied(err) || hasNumber(err, invalidView) {
		return breaks(v.Name, fmt.Sprint("this user needs SELECT on its tables, and not only through a role: ", err))
	}
	return nil
}

// Finish does step 3. It needs only the bookkeeping and the marker's name from the change.
func (p Publisher) Finish(ctx context.Context, c *Change, bound []View) error {
	if err := Execute(ctx, p.DB, c.Record, viewExists(c.Marker.Name)); err != nil {
		return err
	}
	found, err := p.Objects(ctx, Names(bound))
	if err != nil {
		return err
	}
	if err := Briefly(ctx, p.DB, p.Dialect, replaceViews(bound, found), c.Recorded...); err != nil {
		return err
	}
	if err := p.sweep(ctx, c.Recorded, c.Marker.Name); err != nil {
		return err
	}
	return Briefly(ctx, p.DB, p.Dialect, c.Then)
}

// NeedsRenewal reports whether [Publisher.Renew] has something to do. It needs no lock.
func (p Publisher) NeedsRenewal(ctx context.Context, views []View) (bool, error) {
	if p.Dialect != sqldialect.MySQL {
		return false, nil
	}
	found, err1 := p.Objects(ctx, Names(views))
	left, err2 := p.Prefixed(ctx, p.Staging.New, p.Staging.Old, p.Staging.Marker)
	return len(left) > 0 || slices.ContainsFunc(views, func(v View) bool { return found[v.Name].NeedsRenewal(v) }), errors.Join(err1, err2)
}

// Renew creates some up-to-date views again where [Object.NeedsRenewal] says so, and drops the temporary views of
// a crashed process. The queries stay the same, so no swap is needed. See also [MayNotRenew].
func (p Publisher) Renew(ctx context.Context, views []View) error {
	found, err := p.Objects(ctx, Names(views))
	due := slices.DeleteFunc(slices.Clone(views), func(v View) bool { return !found[v.Name].NeedsRenewal(v) })
	for i := 0; err == nil && i < len(due); i++ { // a trial, so that no working view breaks
		err = p.stage(ctx, p.Staging.New+"trial", due[i], found[due[i].Name])
	}
	if err == nil {
		err = Briefly(ctx, p.DB, p.Dialect, replaceViews(due, found))
	}
	return errors.Join(err, p.sweep(ctx, nil))
}

// MayNotRenew reports whether an error of [Publisher.Renew] lasts until the user gets more privileges.
func MayNotRenew(err error) bool { return Denied(err) || errors.Is(err, ErrNeeded) }

// sweep drops the temporary views, and some more.
func (p Publisher) sweep(ctx context.Context, guards []Guard, more ...string) error {
	names, err := p.Prefixed(ctx, p.Staging.New, p.Staging.Old, p.Staging.Marker)
	names = append(names, more...)
	if err != nil || len(names) == 0 {
		return err
	}
	slices.Sort(names)
	return brieflyMySQL(ctx, p.DB, []string{dropViews(p.Dialect, slices.Compact(names)...)}, guards...)
}

// Prefixed returns the views of Waltz on MySQL whose names have one of some prefixes.
func (p Publisher) Prefixed(ctx context.Context, prefixes ...string) ([]string, error) {
	const query = "SELECT table_name FROM information_schema.views WHERE table_schema = database() AND table_name LIKE 'waltz%'"
	rows, err := sqltable.Strings(ctx, sqltable.Standard(p.DB), 1, query)
	return slices.DeleteFunc(slices.Concat(rows...), func(name string) bool {
		return !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}), err
}

func viewExists(name string) Guard {
	return Guard("EXISTS (SELECT 1 FROM information_schema.views WHERE table_schema = database() AND table_name = '" + name + "')")
}

// replaceViews returns the statements that replace views in place, with the SQL SECURITY that they have.
func replaceViews(views []View, found map[string]Object) []string {
	return xslices.Map(views, func(v View) string { return replaceView(v.Name, found[v.Name].security, v.SQL) })
}

func replaceView(name, security, query string) string {
	return "CREATE OR REPLACE SQL SECURITY " + cmp.Or(security, "DEFINER") + " VIEW " + sqldialect.MySQL.Quote(name) + " AS " + withAliases(query)
}

// checkDependents returns an error if a view would no longer work after the swap. It sees only the views
// for which the user has the privilege SHOW VIEW.
func (p Publisher) checkDependents(ctx context.Context, schema string, c *Change) error {
	if c.Force || len(c.Locks) == 0 {
		return nil
	}
	all, err := sqltable.Strings(ctx, sqltable.Standard(p.DB), 3, `SELECT table_schema, table_name, view_definition FROM information_schema.views
		WHERE table_schema <> 'sys' AND locate(database(), view_definition) > 0 ORDER BY 1, 2`)
	if err != nil {
		return fmt.Errorf("look for readers' views: %w", err)
	}
	qualifier := p.Dialect.Quote(schema) + "."
	for _, row := range all {
		local := row[0] == schema
		v := View{Name: row[1], SQL: row[2]}
		reads := func(name string) bool { return strings.Contains(v.SQL, qualifier+p.Dialect.Quote(name)) }
		i := slices.IndexFunc(c.Locks, reads)
		if i < 0 || local && slices.Contains(c.Own, v.Name) || slices.Contains(c.Followers, v.Name) {
			continue
		}
		if name, staged := strings.CutPrefix(v.Name, p.Staging.New); staged && local {
			return WrongSQL(name, fmt.Errorf("it reads %s, which is not defined before it", c.Locks[i]))
		}
		if strings.HasPrefix(v.Name, "waltz_") { // a temporary view that another owner has left
			continue
		}
		if _, err := plain.Probe(ctx, p.DB, v.SQL); err != nil { // the view is broken already, or this user can't tell
			continue
		}
		const noColumn = 1054
		var refusal error
		if i := slices.IndexFunc(c.Gone, reads); i >= 0 {
			refusal = breaks(row[0]+"."+v.Name, "it reads "+c.Gone[i])
		} else {
			v.SQL = withoutColumnSchemas(schema, v.SQL)
			if _, err := plain.Probe(ctx, p.DB, plain.Bind(p.Dialect, schema, v.Reads(c.Stale), v)); hasNumber(err, noColumn) {
				refusal = breaks(row[0]+"."+v.Name, err)
			}
		}
		if refusal != nil {
			return refusal
		}
	}
	return context.Cause(ctx)
}

// withoutColumnSchemas removes a schema from the columns of a stored query. MySQL 9 writes the schema even before
// an alias, and a WITH clause has none.
func withoutColumnSchemas(schema, query string) string {
	qualified := regexp.MustCompile(regexp.QuoteMeta(sqldialect.MySQL.Quote(schema)+".") + "(`[^`]+`\\.`)")
	return qualified.ReplaceAllString(query, "$1")
}
