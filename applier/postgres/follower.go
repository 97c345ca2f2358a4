package postgres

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

// follow returns a copy of a configuration whose connections follow the primary. It sets Period and
// Address of the options. The caller closes the follower.
func follow(c *pgxpool.Config, o primary.Options) (*pgxpool.Config, *pgfollow.Follower) {
	c = c.Copy()
	o.Address = place(c)
	o.Period, _ = primary.ParsePeriod(c.ConnConfig.RuntimeParams[primary.PeriodParameter]) // adopt has checked it
	delete(c.ConnConfig.RuntimeParams, primary.PeriodParameter)
	given := hooks{c.Copy()}
	follower := pgfollow.New(o, func(ctx context.Context) (*pgconn.Config, error) {
		own := given.c.ConnConfig.Copy()
		return &own.Config, given.before(ctx, own)
	})
	c.BeforeConnect = func(ctx context.Context, own *pgx.ConnConfig) error {
		if err := given.before(ctx, own); err != nil {
			return err
		}
		follower.Track(&own.Config)
		return nil
	}
	c.PrepareConn = func(_ context.Context, conn *pgx.Conn) (bool, error) { return !retired(conn), nil }
	c.ShouldPing = func(ctx context.Context, p pgxpool.ShouldPingParams) bool {
		if own := given.c.ShouldPing; own != nil {
			return !retired(p.Conn) && own(ctx, p)
		}
		return shouldPing(ctx, stdlib.ShouldPingParams{Conn: p.Conn, IdleDuration: p.IdleDuration})
	}
	return c, follower
}

func retired(conn *pgx.Conn) bool { return pgfollow.Retired(conn.PgConn()) }

// shouldPing is the driver's rule, except for a retired connection, whose server may hang.
func shouldPing(_ context.Context, p stdlib.ShouldPingParams) bool {
	return p.IdleDuration > time.Second && !retired(p.Conn)
}
