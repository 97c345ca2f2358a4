// Package pgdial makes the connections of views and logs to PostgreSQL. They notice a dead machine,
// follow the primary, and fail with errors of one line.
package pgdial

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/internal/sql/grace"
)

// Hooks call the functions of a configuration for each new connection.
type Hooks struct{ Config *pgxpool.Config }

// Before calls BeforeConnect. It gets a copy to change, as in a pool.
func (h Hooks) Before(ctx context.Context, own *pgx.ConnConfig) error {
	if h.Config.BeforeConnect == nil {
		return nil
	}
	changed := own.Copy()
	err := h.Config.BeforeConnect(ctx, changed)
	*own = *changed
	return err
}

// After calls AfterConnect. If that fails, it closes the connection.
func (h Hooks) After(ctx context.Context, conn *pgx.Conn) error {
	if h.Config.AfterConnect == nil {
		return nil
	}
	err := h.Config.AfterConnect(ctx, conn)
	if err != nil {
		_ = conn.Close(ctx) // the error that matters is err
	}
	return err
}

// Connect makes a connection that belongs to no pool.
func Connect(ctx context.Context, c *pgxpool.Config) (*pgx.Conn, error) {
	ctx, release := grace.Context(ctx)
	defer release()
	own := c.ConnConfig.Copy()
	if err := (Hooks{c}).Before(ctx, own); err != nil {
		return nil, err
	}
	conn, err := pgx.ConnectConfig(ctx, own)
	if err != nil {
		return nil, err
	}
	return conn, Hooks{c}.After(ctx, conn)
}

// Place returns the address of a database without user and password, for errors.
func Place(c *pgxpool.Config) string {
	return fmt.Sprintf("postgres://%s:%d/%s", c.ConnConfig.Host, c.ConnConfig.Port, c.ConnConfig.Database)
}

// ClosePool closes a pool. It first lets new connections finish their start, which Close would break.
func ClosePool(p *pgxpool.Pool) {
	for began := time.Now(); p.Stat().ConstructingConns() > 0 && time.Since(began) < grace.Period; {
		time.Sleep(time.Millisecond)
	}
	p.Close()
}
