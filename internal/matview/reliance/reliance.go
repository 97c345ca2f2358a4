// Package reliance asks a database which reports differ from what their SELECTs give its readers. The compiler
// finds the places that can differ: see [ivm.Reliance].
package reliance

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// untranslatable is PostgreSQL's code for a character that the database's encoding lacks.
const untranslatable = "22P05"

// Failing returns the reliances of a plan that don't hold in a database, with their final texts. The plan may be nil.
// On PostgreSQL, readers are taken to have the time zone of db's own sessions.
func Failing(ctx context.Context, db *sql.DB, d sqldialect.Dialect, plan *ivm.Plan) (failing []ivm.Reliance, _ error) {
	if plan == nil || len(plan.Reliances) == 0 {
		return nil, nil
	}

	zoneQuery := "SELECT current_setting('TimeZone')"
	if d == sqldialect.MySQL {
		zoneQuery = "SELECT CASE WHEN @@global.time_zone = 'SYSTEM' THEN @@system_time_zone ELSE @@global.time_zone END"
	}
	var zone string
	if err := db.QueryRowContext(ctx, zoneQuery).Scan(&zone); err != nil {
		return nil, fmt.Errorf("read the database's time zone: %w", err)
	}

	holds := map[string]bool{}
	for _, r := range plan.Reliances {
		answer, asked := holds[r.Unless]
		if !asked {
			err := db.QueryRowContext(ctx, "SELECT coalesce("+r.Unless+", false)").Scan(&answer)
			if sqltable.SQLState(err) == untranslatable { // the encoding has no such letter, so neither have the rows
				answer = true
			} else if err != nil {
				return nil, fmt.Errorf("compare the report %s with the database's time zone and collation: %w", r.Report, err)
			}
			holds[r.Unless] = answer
		}
		if !answer {
			r.Text = strings.ReplaceAll(r.Text, ivm.ZoneMark, zone)
			failing = append(failing, r)
		}
	}
	return failing, ctx.Err()
}
