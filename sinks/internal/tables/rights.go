package tables

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Rights returns a warning for each table on which the sink has too few rights or too many. It changes
// nothing.
func (r *Registry) Rights(ctx context.Context, l Layout) ([]string, error) {
	if r.Dialect == sqldialect.SQLite { // it has no users
		return nil, nil
	}
	var warnings []string
	for _, v := range l.Sink.Views {
		table := l.Table(v)
		missing, err := r.missingRights(ctx, table, v.Columns[0].Name)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if len(missing) > 0 {
			warnings = append(warnings, fmt.Sprintf("table %s: SINK043 this user lacks rights that the sink may need: grant it %s", table, strings.Join(missing, ", ")))
		}
		var drops bool
		if err := r.DB.QueryRowContext(ctx, fmt.Sprintf(mayDrop[r.Dialect], table)).Scan(&drops); err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if drops {
			warnings = append(warnings, fmt.Sprintf("table %s: SINK043 this user may drop the table: run the sink as a user that has only SELECT, INSERT, UPDATE and DELETE", table))
		}
	}
	steps, err := r.stepTables(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil {
		return nil, err
	}
	for _, table := range steps {
		columns, err := r.columns(ctx, table)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		column := "waltz_count" // MySQL shows no columns to a user without rights, and then checks those first
		if len(columns) > 0 {
			column = slices.Min(slices.Collect(maps.Keys(columns)))
		}
		missing, err := r.missingRights(ctx, table, column)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if len(missing) > 0 {
			return append(warnings, fmt.Sprintf("table %s: SINK043 this user lacks rights that the materialized views need: grant it SELECT, INSERT, UPDATE and DELETE on all tables whose names begin with %s", table, l.prefix())), nil
		}
	}
	return warnings, nil
}

// mayDrop asks whether the user may drop a table. MySQL does not list rights that come from a role.
var mayDrop = [3]string{
	sqldialect.PostgreSQL: `SELECT pg_has_role(c.relowner, 'USAGE') OR pg_has_role(n.nspowner, 'USAGE')
	 FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace WHERE c.oid = to_regclass('%s')`,
	sqldialect.MySQL: `SELECT count(*) > 0 FROM (
	 SELECT grantee, privilege_type FROM information_schema.user_privileges
	 UNION ALL SELECT grantee, privilege_type FROM information_schema.schema_privileges WHERE database() LIKE table_schema
	 UNION ALL SELECT grantee, privilege_type FROM information_schema.table_privileges WHERE table_schema = database() AND table_name = '%s'
	 ) AS rights WHERE privilege_type = 'DROP' AND replace(grantee, '''', '') = current_user()`,
}

var (
	denied = code{postgres: "42501", mysql: 1142}
	// noDefault comes from MariaDB's EXPLAIN of an INSERT without all columns, after the privileges were checked.
	noDefault = code{mysql: 1364}
)

// missingRights returns the kinds of statements that the user may not run on a table. EXPLAIN needs the
// same rights as its statement, and does not run it.
func (r *Registry) missingRights(ctx context.Context, table, column string) (missing []string, err error) {
	for _, statement := range []string{"SELECT 1 FROM %[1]s", "INSERT INTO %s (%s) SELECT NULL", "UPDATE %s SET %s = NULL", "DELETE FROM %[1]s"} {
		_, err := r.DB.ExecContext(ctx, "EXPLAIN "+fmt.Sprintf(statement, r.Dialect.Quote(table), r.Dialect.Quote(column)))
		if is(err, denied) {
			missing = append(missing, strings.Fields(statement)[0])
		} else if err != nil && !is(err, noDefault) {
			return nil, err
		}
	}
	return missing, nil
}
