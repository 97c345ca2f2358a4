package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// findSteps lists the tables and indexes whose names have a prefix, each with its table.
var findSteps = [3]string{
	`SELECT name, tbl_name FROM sqlite_schema WHERE substr(name, 1, %d) = '%s'`,
	`SELECT c.relname::text, coalesce(t.relname, c.relname)::text FROM pg_class AS c
	 LEFT JOIN pg_index AS i ON i.indexrelid = c.oid LEFT JOIN pg_class AS t ON t.oid = i.indrelid
	 WHERE left(c.relname, %d) = '%s' AND pg_table_is_visible(c.oid) AND NOT coalesce(i.indisprimary, false)`,
	`SELECT table_name, table_name FROM information_schema.tables WHERE table_schema = database() AND left(table_name, %d) = '%s'
	 UNION SELECT index_name, table_name FROM information_schema.statistics WHERE table_schema = database() AND left(index_name, %[1]d) = '%[2]s'`,
}

// steps returns what the database has for the materialized views of a version: the names of tables and indexes,
// each with its table.
func (r *Registry) steps(ctx context.Context, sink string, version int) (map[string]string, error) {
	found, begin := map[string]string{}, prefix(sink, version)
	err := r.each(ctx, fmt.Sprintf(findSteps[r.Dialect], len(begin), begin), func(rows *sql.Rows) error {
		var name, table string
		err := rows.Scan(&name, &table)
		found[name] = table
		return err
	})
	return found, err
}

// tablesAmong returns the tables among the result of [Registry.steps].
func tablesAmong(found map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(name string) bool { return found[name] != name })
}

// createSteps creates the tables and indexes that the materialized views of a layout lack.
func (r *Registry) createSteps(ctx context.Context, l Layout) error {
	found, err := r.steps(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil {
		return err
	}
	plan := l.plan()
	create := func(views []string, locks string, statements ...string) error {
		defer r.report("creating tables and indexes for a materialized view", "view", strings.Join(views, ", "))()
		if err := r.briefly(ctx, slices.Concat([3][]string{PostgreSQL: {"SET LOCAL statement_timeout = 0"}}[r.Dialect], statements)); err != nil {
			return r.inUse(ctx, fmt.Errorf("create the %w", failedView(r.Dialect, views, err)), []string{locks})
		}
		return nil
	}
	if found[l.prefix()] == "" {
		if err := r.briefly(ctx, []string{l.createPlanTable()}); err != nil {
			return fmt.Errorf("create the table for the plan of the materialized views: %w", err)
		}
	}
	for _, s := range plan.Steps {
		if slices.ContainsFunc(s.Tables, func(name string) bool { return found[name] == "" }) {
			if err := create(s.Views, s.Name, s.Create...); err != nil {
				return err
			}
		}
	}
	for _, index := range plan.Indexes {
		if found[index.Name] == "" {
			if err := create(index.Views, index.Table, index.Create...); err != nil {
				return err
			}
		}
	}
	return nil
}

// wanted returns the names of the tables and indexes of the materialized views.
func (l Layout) wanted() []string {
	names := l.stepTables()
	if plan := l.plan(); plan != nil {
		for _, index := range plan.Indexes {
			names = append(names, index.Name)
		}
	}
	return names
}

// dropSteps drops the tables and indexes that no materialized view of a layout needs.
func (r *Registry) dropSteps(ctx context.Context, l Layout) error {
	found, err := r.steps(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil {
		return err
	}
	wanted := l.wanted()
	for _, name := range slices.Sorted(maps.Keys(found)) {
		table := found[name]
		drop := "DROP TABLE IF EXISTS " + r.Dialect.Quote(name)
		switch {
		case slices.Contains(wanted, name):
			continue
		case table != name && (strings.HasPrefix(name, table+"_") || found[table] != "" && !slices.Contains(wanted, table)): // it comes and goes with its table
			continue
		case table != name:
			drop = "DROP INDEX " + r.Dialect.Quote(name) + [3]string{MySQL: " ON " + MySQL.Quote(table)}[r.Dialect]
		}
		if err := r.briefly(ctx, []string{drop}); err != nil {
			return r.inUse(ctx, err, []string{table})
		}
	}
	return nil
}

// checkSteps returns an error unless the user has created what the materialized views need, and nothing
// changes their tables unseen.
func (r *Registry) checkSteps(ctx context.Context, l Layout) error {
	plan := l.plan()
	if plan == nil {
		return nil
	}
	found, err := r.steps(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil {
		return err
	}
	if missing := slices.DeleteFunc(l.wanted(), func(name string) bool { return found[name] != "" }); len(missing) > 0 {
		return fmt.Errorf("SINK040 the materialized views lack %d tables and indexes, such as %s\nwaltz sink plan --materialized --format goose --partitions %d prints the migration that creates them",
			len(missing), missing[0], l.Partitions)
	}
	for _, table := range slices.Sorted(maps.Keys(plan.Reads)) {
		err := r.each(ctx, fmt.Sprintf(cascading[r.Dialect], table), func(rows *sql.Rows) error {
			var child, parent string
			if err := rows.Scan(&child, &parent); err != nil {
				return err
			}
			return cascadeError(child, parent)
		})
		if e, is := errors.AsType[*viewError](err); is {
			return e
		} else if err != nil {
			return err
		}
	}
	return nil
}

func cascadeError(child, parent string) error {
	return &viewError{code: "SINK042", text: fmt.Sprintf(
		"a delete in %s changes %s by a foreign key, which its materialized views would not see: make that key ON DELETE NO ACTION, and let the rules change the rows", parent, child)}
}
