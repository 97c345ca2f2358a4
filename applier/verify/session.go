package verify

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// checkTimeZones refuses sessions of PostgreSQL with different time zones. Handlers would compute other dates in
// them, and equal arrays and ranges of times would print differently.
func (v *verification) checkTimeZones(ctx context.Context) error {
	if v.dialect != sqldialect.PostgreSQL {
		return nil
	}

	// Offsets are compared, because one zone has several names.
	const query = "SELECT current_setting('TimeZone'), ARRAY['2020-01-01Z', '2020-07-01Z']::timestamptz[]::text"
	var live, scratch struct{ zone, sample string }
	if err := v.live.QueryRowContext(ctx, query).Scan(&live.zone, &live.sample); err != nil {
		return err
	}
	if err := v.scratch.QueryRowContext(ctx, query).Scan(&scratch.zone, &scratch.sample); err != nil {
		return fmt.Errorf("the scratch database: %w", err)
	}
	if live.sample != scratch.sample {
		return fmt.Errorf("the live database has the time zone %s, and the scratch database %s: set the same one with ALTER DATABASE … SET TimeZone", live.zone, scratch.zone)
	}
	return nil
}
