package service

import (
	"context"
	"database/sql"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/portable"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

func newTranslator(p *model.Program, d sqldialect.Dialect) *portable.Translator {
	columns := map[string][]sqltable.Column{}
	for _, t := range p.Tables {
		columns[t.Name] = t.Rows.Columns
	}
	return portable.New(d, columns)
}

// portable returns the View that the function of [Service.Read] gets.
func (t *tables) portable(v model.View) View { return View{t.queries.Over(v.SQL), v.Dialect} }

// checkSessionZone warns if PostgreSQL takes dates in another zone than the other databases do.
// It does not set the zone, because the application may rely on it.
func (t *tables) checkSessionZone(ctx context.Context, e *environment, db *sql.DB) error {
	hasSQL := slices.ContainsFunc(e.program.Kinds, func(k *model.Kind) bool { return k.Apply != nil })
	hasTimes := slices.ContainsFunc(e.program.Tables, func(t *model.Table) bool {
		return slices.ContainsFunc(t.Rows.Columns, func(c sqltable.Column) bool { return c.Type.Kind == schema.Timestamp })
	})
	if t.Dialect != sqldialect.PostgreSQL || !hasSQL && !hasTimes {
		return nil
	}
	const query = `SELECT current_setting('TimeZone'), ` + preflight.SessionIsUTC
	var zone string
	var isUTC bool
	if err := db.QueryRowContext(ctx, query).Scan(&zone, &isUTC); err != nil {
		return t.Retryable(ctx, err)
	}
	if !isUTC {
		e.logger.Warn("PostgreSQL's sessions are not in UTC, so SQL that takes the date of a time, or has a time without an offset, gives other rows and results than elsewhere: name the zone in such SQL, and add timezone=UTC to the address", "zone", zone)
	}
	return nil
}
