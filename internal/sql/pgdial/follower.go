package pgdial

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/sql/primary/pgfollow"
)

// Follow returns a copy of a configuration whose connections follow the primary. It sets Period and
// Address of the options. The caller closes the follower.
func Follow(c *pgxpool.Config, o primary.Options) (*pgxpool.Config, *pgfollow.Follower) {
	c = c.Copy()
	o.Address = Place(c)
	o.Period, _ = primary.ParsePeriod(c.ConnConfig.RuntimeParams[primary.PeriodParameter]) // the caller has checked it
	delete(c.ConnConfig.RuntimeParams, primary.PeriodParameter)
	given := Hooks{c.Copy()}
	follower := pgfollow.New(o, func(ctx context.Context) (*pgconn.Config, error) {
		own := given.Config.ConnConfig.Copy()
		return &own.Config, given.Before(ctx, own)
	})
	c.BeforeConnect = func(ctx context.Context, own *pgx.ConnConfig) error {
		if err := given.Before(ctx, own); err != nil {
			return err
		}
		follower.Track(&own.Config)
		return nil
	}
	c.PrepareConn = func(_ context.Context, conn *pgx.Conn) (bool, error) { return !Retired(conn), nil }
	c.ShouldPing = func(ctx context.Context, p pgxpool.ShouldPingParams) bool {
		if own := given.Config.ShouldPing; own != nil {
			return !Retired(p.Conn) && own(ctx, p)
		}
		return ShouldPing(ctx, stdlib.ShouldPingParams{Conn: p.Conn, IdleDuration: p.IdleDuration})
	}
	return c, follower
}

// Retired reports whether a connection is on a server that the address no longer leads to.
func Retired(conn *pgx.Conn) bool { return pgfollow.Retired(conn.PgConn()) }

// ShouldPing is the driver's rule, except for a retired connection, whose server may hang.
func ShouldPing(_ context.Context, p stdlib.ShouldPingParams) bool {
	return p.IdleDuration > time.Second && !Retired(p.Conn)
}
