package registry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// Rights returns a warning for each table on which the sink has too few rights or too many. It changes
// nothing.
func (in Installer) Rights(ctx context.Context) ([]string, error) {
	if in.Dialect == sqldialect.SQLite { // it has no users
		return nil, nil
	}
	var warnings []string
	for _, v := range in.Sink.Views {
		table := in.Table(v)
		missing, err := in.missingRights(ctx, table, v.Columns[0].Name)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if len(missing) > 0 {
			warnings = append(warnings, fmt.Sprintf("table %s: SINK043 this user lacks rights that the sink may need: grant it %s", table, strings.Join(missing, ", ")))
		}
		drops, err := in.Registry.Catalog().MayDrop(ctx, table)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if drops {
			warnings = append(warnings, fmt.Sprintf("table %s: SINK043 this user may drop the table: run the sink as a user that has only SELECT, INSERT, UPDATE and DELETE", table))
		}
	}
	steps, err := in.Registry.stepTables(ctx, in.Sink.Name, in.Sink.Version)
	if err != nil {
		return nil, err
	}
	for _, table := range steps {
		columns, err := in.columns(ctx, table)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		column := "waltz_count" // MySQL shows no columns to a user without rights, and then checks those first
		if len(columns) > 0 {
			column = slices.Min(slices.Collect(maps.Keys(columns)))
		}
		missing, err := in.missingRights(ctx, table, column)
		if err != nil {
			return nil, fmt.Errorf("look at the rights on table %s: %w", table, err)
		}
		if len(missing) > 0 {
			return append(warnings, fmt.Sprintf("table %s: SINK043 this user lacks rights that the materialized views need: grant it SELECT, INSERT, UPDATE and DELETE on all tables whose names begin with %s", table, in.Store().Prefix)), nil
		}
	}
	return warnings, nil
}

// noDefault comes from MariaDB's EXPLAIN of an INSERT without all columns, after the privileges were checked.
const noDefault = 1364

// missingRights returns the kinds of statements that the user may not run on a table. EXPLAIN needs the
// same rights as its statement, and does not run it.
func (in Installer) missingRights(ctx context.Context, table, column string) (missing []string, err error) {
	for _, statement := range []string{"SELECT 1 FROM %[1]s", "INSERT INTO %s (%s) SELECT NULL", "UPDATE %s SET %s = NULL", "DELETE FROM %[1]s"} {
		_, err := in.Registry.DB.ExecContext(ctx, "EXPLAIN "+fmt.Sprintf(statement, in.Dialect.Quote(table), in.Dialect.Quote(column)))
		if sqlviews.SQLState(err) == "42501" || hasNumber(err, 1142) {
			missing = append(missing, strings.Fields(statement)[0])
		} else if err != nil && !hasNumber(err, noDefault) {
			return nil, err
		}
	}
	return missing, nil
}
