package viewsbench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/migrations"
)

// refreshedBatches is how many batches at the end of a round are followed by a refresh, and timed.
// With large tables, a refresh takes longer than a whole round of another mode.
const refreshedBatches = 2

// createRefreshed returns the statements that make and fill the view of the mode Refresh.
func (p *place) createRefreshed() []string {
	v, kind := p.mode.view(), "TABLE"
	if p.dialect == migrations.Postgres { // unlike an INSERT, its refresh may have a parallel plan
		kind = "MATERIALIZED VIEW"
	}
	return []string{fmt.Sprintf("CREATE %s %s AS %s", kind, v.name, v.over(stored))}
}

// refresh computes the view again. db is not the sink's connection, and has the planner's own settings:
// those that suit a few changed rows don't suit a query that reads them all.
func (p *place) refresh(ctx context.Context, db *sql.DB) error {
	v := p.mode.view()
	statements := []string{"DELETE FROM " + v.name, "INSERT INTO " + v.name + " " + v.over(stored)}
	var options sql.TxOptions
	switch p.dialect {
	case migrations.Postgres:
		statements = []string{"REFRESH MATERIALIZED VIEW " + v.name}
	case migrations.MySQL: // otherwise it locks each row that it reads
		options.Isolation = sql.LevelReadCommitted
	}
	tx, err := db.BeginTx(ctx, &options)
	if err != nil {
		return err
	}
	if err := sqltable.ExecAll(ctx, sqltable.Standard(tx), statements...); err != nil {
		return errors.Join(fmt.Errorf("refresh %s: %w", v.name, err), tx.Rollback())
	}
	return tx.Commit()
}
