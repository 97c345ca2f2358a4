package anydb

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/waltz"
)

// Verify verifies the view at the driver's address. It needs only the fields Address, Dialect, OpenDB and OpenView.
func (d Driver[W, R]) Verify(ctx context.Context, client *waltz.Client, o applier.Options, v verify.Options, handlers []applier.Handler[W]) (*verify.Result, error) {
	both := verify.Driver{
		Dialect:     d.Dialect,
		OpenLive:    func() (*sql.DB, error) { return d.OpenDB(d.Address) },
		OpenScratch: func() (*sql.DB, error) { return d.OpenDB(v.Scratch) },
		OpenView: func(ctx context.Context, log applier.Log, o applier.Options) (verify.View, error) {
			return d.OpenView(ctx, log, v.Scratch, o, handlers...)
		},
	}
	return both.Verify(ctx, applier.FromClient(client), o, v)
}
