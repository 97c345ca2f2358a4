package postgres

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
)

// findLog looks for the view's log in the view's own database.
func (d *database) findLog(ctx context.Context, logID string, logger *slog.Logger) error {
	var schemas []string
	err := d.DB.QueryRowContext(ctx, "SELECT ARRAY("+pgaddress.LogSchemasQuery+")").Scan(pgtype.NewMap().SQLScanner(&schemas))
	if err != nil {
		return err
	}
	var denied []string
	for _, name := range schemas {
		schema := pgx.Identifier{name}.Sanitize()
		var is bool
		query := fmt.Sprintf("SELECT %[1]s.is_log($1::text), %[1]s.has_transaction(0, 0, 0)", schema)
		err := d.DB.QueryRowContext(ctx, query, logID).Scan(&is, new(bool))
		switch f, _ := stateFault(err); {
		case is:
			d.logSchema = schema
			return nil
		case f.Code == deniedCode:
			denied = append(denied, name)
		case err != nil && f.Class != driver.ClassConfiguration: // otherwise, another log is being created or dropped
			return err
		}
	}
	if denied != nil {
		logger.Warn("the view's role may not read a log in its database: if that is the view's log, grant USAGE on its schema and SELECT on its tables, "+
			"or the view may need a rebuild after a failover", "schemas", denied)
	}
	return nil
}

// LogHas implements driver.Database.
func (d *database) LogHas(ctx context.Context, row driver.Row) (has bool, _ error) {
	if d.logSchema == "" {
		return false, nil
	}
	query := "SELECT " + d.logSchema + ".has_transaction($1::integer, $2::bigint, $3::bigint)"
	if err := d.DB.QueryRowContext(ctx, query, int(row.Partition), int64(row.HighWaterMark), int64(row.Stamp)).Scan(&has); err != nil {
		return false, markOutside(err)
	}
	return has, nil
}

// ifInLog adds the condition of [driver.Marks.LogHas] to the compare-and-set of a step.
func (d *database) ifInLog(step *driver.Step[*Tx], query string, args []any) (string, []any) {
	if d.logSchema == "" || step.SeenStamp == 0 {
		return query, args
	}
	query += fmt.Sprintf(" AND (SELECT %s.has_transaction($4::integer, $%d::bigint, $%d::bigint))", d.logSchema, len(args)+1, len(args)+2)
	return query, append(args, int64(step.Seen), int64(step.SeenStamp))
}
