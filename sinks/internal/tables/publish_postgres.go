package tables

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// publishPostgreSQL changes the views and the registry in one transaction.
func (r *Registry) publishPostgreSQL(ctx context.Context, p *publication) error {
	change := sqlviews.Change{Version: p.to.Version, Gone: p.gone, Own: namesOf(slices.Concat(p.old, p.views)), Locks: p.locks}
	for _, v := range p.stale {
		change.Stale = append(change.Stale, sqlviews.View(v))
	}
	err := r.briefly(ctx, slices.Concat(r.record(p.to.Sink, p.to.Version, p.to.show, p.at), change.Statements(), p.then), p.guards...)
	if e, is := errors.AsType[*pgconn.PgError](err); is {
		switch e.Code {
		case sqlviews.CodeWrongSQL:
			return wrongSQL(e.TableName, errors.New(e.Message))
		case sqlviews.CodeNeeded:
			return needed(e.TableName, e.Message)
		}
	}
	return err
}
