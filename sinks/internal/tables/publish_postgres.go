package tables

import (
	"context"
	_ "embed"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

//go:embed publish_postgres.sql
var publishBlock string

// publishPostgreSQL changes the views in one transaction. The server runs it without the client, so
// readers never wait for the network, or for a process that is frozen.
func (r *Registry) publishPostgreSQL(ctx context.Context, p *publication) error {
	change := struct {
		Version          int
		Stale            []sqlView
		Gone, Own, Locks []string
	}{p.to.Version, p.stale, p.gone, namesOf(slices.Concat(p.old, p.views)), p.locks}
	err := r.briefly(ctx, slices.Concat(
		[]string{"SELECT set_config('waltz.change', " + r.asJSON(change) + ", true)"},
		r.record(p.to.Sink, p.to.Version, p.to.show, p.at), []string{publishBlock}, p.then,
	))
	if e, is := errors.AsType[*pgconn.PgError](err); is {
		switch e.Code {
		case "WZ001":
			return wrongSQL(e.TableName, errors.New(e.Message))
		case "WZ002":
			return needed(e.TableName, e.Message)
		}
	}
	return err
}
