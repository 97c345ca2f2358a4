package tables

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/waltz-log/waltz/applier"
)

// Mark says how far a version is in one partition.
type Mark struct {
	Version       int
	Partition     int32
	HighWaterMark int64
	Dead          int
	Skipped       int64
	Stopped       bool   // an error has stopped the partition, and nothing was applied since
	Code          string // of that error
	LogID         string
}

// Marks returns the marks of all versions of a sink, by version and partition.
func (r *Registry) Marks(ctx context.Context, sink string) (all []Mark, err error) {
	if err := r.marks.Check(ctx); err != nil {
		return nil, err
	}
	query := fmt.Sprintf("SELECT version, %s, high_water_mark, open_letters, skipped, state = '%s', last_error_code, log_id FROM waltz_high_water_marks WHERE name = '%s' ORDER BY 1, 2",
		r.Dialect.Quote("partition"), applier.StateStopped, sink)
	err = r.each(ctx, query, func(rows *sql.Rows) error {
		var m Mark
		err := rows.Scan(&m.Version, &m.Partition, &m.HighWaterMark, &m.Dead, &m.Skipped, &m.Stopped, &m.Code, &m.LogID)
		all = append(all, m)
		return err
	})
	return all, err
}

// Lacks returns how many open dead letters a version has in a partition whose transactions another
// version has applied, and the first of them.
func (r *Registry) Lacks(ctx context.Context, sink string, version int, other Version, partition int32) (n, first int64, err error) {
	if int(partition) >= len(other.Start) {
		return 0, 0, nil
	}
	of := func(table string, version int) string {
		return fmt.Sprintf("%s.name = '%s' AND %[1]s.version = %[3]d AND %[1]s.%[4]s = %[5]d", table, sink, version, r.Dialect.Quote("partition"), partition)
	}
	err = r.DB.QueryRowContext(ctx, fmt.Sprintf(`SELECT count(*), coalesce(min(l.transaction_id), 0) FROM waltz_dead_letters AS l
		WHERE %s AND l.state <> 'discarded' AND l.transaction_id > %d
		AND l.transaction_id <= (SELECT m.high_water_mark FROM waltz_high_water_marks AS m WHERE %s)
		AND NOT EXISTS (SELECT 1 FROM waltz_dead_letters AS o WHERE %s AND o.transaction_id = l.transaction_id)`,
		of("l", version), other.Start[partition], of("m", other.Version), of("o", other.Version))).Scan(&n, &first)
	return n, first, err
}
