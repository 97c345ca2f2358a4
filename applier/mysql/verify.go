package mysql

import (
	"context"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Verify compares a view with what its migrations and handlers make of the log, in a scratch database. Pass
// what you pass to [Open]. Instances may run meanwhile. Differences are part of the result: see [verify.Result.Err].
func Verify(ctx context.Context, client *waltz.Client, addr string, o applier.Options, v verify.Options, handlers ...Handler) (*verify.Result, error) {
	d := anydb.Driver[*Tx, *Snapshot]{Address: addr, Dialect: migrations.MySQL, OpenDB: OpenDB, OpenView: OpenLog}
	return d.Verify(ctx, client, o, v, handlers)
}
