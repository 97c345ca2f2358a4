package materialize

import (
	"context"
	"errors"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Verify implements [report.Keeper].
func (k *keeper) Verify(ctx context.Context, r *model.Report) error {
	found, err := k.compare(ctx, r)
	switch {
	case err != nil:
		return err
	case len(found.Wrong) > 0:
		return errors.New("it differs from its SELECT:\n\t" + strings.Join(found.Wrong, "\n\t"))
	case found.NotChecked != "":
		return errors.New("it could not be checked: " + found.NotChecked)
	}
	return nil
}

// Compare implements [report.Query]. Its keeper is never started, so it takes no lease.
func (Query) Compare(ctx context.Context, s *report.Site, r *model.Report) (wrong int, _ error) {
	db, err := s.OpenDB()
	if err != nil {
		return 0, err
	}
	defer db.Close()

	k := &keeper{Site: s, db: db}
	if err := k.compileAll(ctx, false); err != nil {
		return 0, err
	}
	found, err := k.compare(ctx, r)
	if found.NotChecked != "" {
		return 0, errors.New("a row differs from its SELECT, but " + found.Doubt)
	}
	return len(found.Wrong), err
}

func (k *keeper) compare(ctx context.Context, r *model.Report) (verify.Result, error) {
	db, err := k.OpenDB() // on MySQL, the settings stay with the connection
	if err != nil {
		return verify.Result{}, err
	}
	defer db.Close()
	tx, err := sqltable.BeginSnapshot(ctx, db, k.Dialect)
	if err != nil {
		return verify.Result{}, err
	}
	defer func() { _ = tx.Rollback() }() // it has only read

	c := sqltable.Standard(tx)
	if err := sqltable.ExecAll(ctx, c, upkeep.Unlimited(k.Dialect)...); err != nil {
		return verify.Result{}, err
	}
	if err := k.readable(ctx, c, r.Name); err != nil {
		return verify.Result{}, err
	}

	v := k.plan.View(r.Name)
	result, err := verify.Compare(ctx, tx, k.Dialect, verify.View{Columns: v.Columns, Stored: v.Select, Select: k.selects[v.Name], Clock: k.plan.ClockOf(v.Name)})
	if err != nil {
		return result, err
	}
	if err := schemaguard.Confirm(ctx, c, k.Dialect); err != nil {
		return verify.Result{}, err
	}
	return result, nil
}
