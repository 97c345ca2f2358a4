package mysql

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Verify compares a view with what its migrations and handlers make of the log, in a scratch database. Pass
// what you pass to [Open]. Instances may run meanwhile. Differences are part of the result: see [verify.Result.Err].
func Verify(ctx context.Context, client *waltz.Client, addr string, o applier.Options, v verify.Options, handlers ...Handler) (*verify.Result, error) {
	d := verify.Driver{
		Dialect:     migrations.MySQL,
		OpenLive:    func() (*sql.DB, error) { return OpenDB(addr) },
		OpenScratch: func() (*sql.DB, error) { return OpenDB(v.Scratch) },
		OpenView: func(ctx context.Context, log applier.Log, o applier.Options) (verify.View, error) {
			return OpenLog(ctx, log, v.Scratch, o, handlers...)
		},
	}
	return d.Verify(ctx, applier.FromClient(client), o, v)
}
