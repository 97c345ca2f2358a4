package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// checkOldRows looks, in the preview of a first start, for tables of own SQL whose rows are not in the log.
func (d *deployment) checkOldRows(ctx context.Context, p plan) error {
	if p.applied || p.was != "" || p.done > 0 || len(d.Statements) == 0 {
		return nil
	}
	schema, err := d.catalog().Schema(ctx)
	if err != nil {
		return err
	}
	for _, table := range sqlcatalog.Definitions(d.Dialect, schema, d.Statements) {
		if table.View {
			continue
		}
		filled, err := d.hasRows(ctx, table)
		if err != nil {
			d.preview.Found.Add(findings.Unchecked, findings.Table, table.Name, fmt.Sprintf("whether the table %s is empty: %v", table.Name, err))
		}
		if !filled {
			continue
		}
		// This is asked after the rows were seen, because another instance may be starting.
		claimed, err := d.claimed(ctx, schema, table)
		if err != nil {
			return err
		}
		if !claimed {
			const text = "the table %s has rows that are not in the log, so a rebuild would lack them: give the service an empty database or schema, and import the rows as transactions"
			d.preview.Found.Refuse(findings.Table, table.Name, fmt.Errorf(text, table.Name))
		}
	}
	return context.Cause(ctx)
}

// claimed reports whether this service has started, or the statements of any service have created a table.
func (d *deployment) claimed(ctx context.Context, schema string, table sqlcatalog.Definition) (bool, error) {
	r, err1 := d.current(ctx)
	statements, err2 := d.executed(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return false, err
	}
	for _, all := range statements {
		if slices.Contains(sqlcatalog.Definitions(d.Dialect, schema, all), table) {
			return true, nil
		}
	}
	return r.Format > 0, nil
}

// executed returns the statements that the services of the database have executed.
func (d *deployment) executed(ctx context.Context) (map[string][]string, error) {
	if migrated, err := d.migrated(ctx, viewstate.StatementsTable); err != nil || !migrated {
		return nil, err
	}
	return d.state().Statements(ctx)
}
